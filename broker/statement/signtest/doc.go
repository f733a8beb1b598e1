// Package signtest creates deterministic keys for tests, of every type that signed messages accept. Its FIDO2 security
// keys are implemented in software, so tests can set their flags freely.
//
// Its signatures are checked by the real packages and by ssh-keygen. The layout test ensures that no program imports
// it. Read key.go first, then security.go, then agent.go.
package signtest
