package keys

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ed25519"
	"encoding/json/v2"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/statement"
	"pim-ssh/certs"
)

// Grants stores the keys and certificates of a user's grants where ssh clients find them: in the runtime directory, and
// in the ssh-agent if it accepts them.
//
// pim-ssh creates a new key for each request, and the key is useless once the grant expires. On most machines, the
// runtime directory is in memory and is deleted at logout. If a key disappears, `pim-ssh access cert` replaces it, and the
// user only has to sign once more.
type Grants struct {
	*client.Client
	Dir        func() (string, error) // returns the runtime directory, creating it if needed
	SavedHosts func(prefix string) []hoststore.Summary
	Socket     string // the ssh-agent's socket, or "" if none is running
}

// InAgent is the location that Put and Certificate return for a certificate that is in the ssh-agent.
const InAgent = "ssh-agent"

// Suffixes of the files that are stored next to a private key: its certificate and the grant proof.
const (
	CertificateSuffix = "-cert.pub"
	grantProofSuffix  = ".dossier"
)

// KeyPath returns the file for the private key of a request or grant.
func (g Grants) KeyPath(stem broker.Stem) (string, error) {
	dir, err := g.Dir()
	return filepath.Join(dir, string(stem.Grant())), err
}

// SaveKey writes a private key for a later command.
func (g Grants) SaveKey(stem broker.Stem, private crypto.Signer) error {
	path, err := g.KeyPath(stem)
	if err != nil {
		return err
	}
	block, err := ssh.MarshalPrivateKey(private, "pim-ssh "+string(stem.Grant())+" "+checksum(private))
	if err != nil {
		return fmt.Errorf("cannot encode the key: %w", err)
	}
	return atomicfile.WriteNoDirSync(path, pem.EncodeToMemory(block), 0o600)
}

// SavedKey reads the key that SaveKey wrote. It returns nil and no error if the key is missing or damaged, so that the
// caller can create a new one.
func (g Grants) SavedKey(stem broker.Stem) (crypto.Signer, error) {
	path, err := g.KeyPath(stem)
	if err != nil {
		return nil, err
	}
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return parseKey(data), nil
}

// checksum returns a hash that is stored in the key file's comment. With it, parseKey can detect damage without
// deriving the Ed25519 public key, which would add 2 ms to each login.
func checksum(private crypto.Signer) string {
	key, _ := private.(ed25519.PrivateKey) // Only Ed25519 keys need a checksum; other types are validated when parsed.
	return statement.HashOf(key).String()
}

// parseKey parses a private key, and returns nil if it is damaged. OpenSSH's format has no checksum, so parsing alone
// does not notice that the public and private halves do not match.
func parseKey(data []byte) crypto.Signer {
	private, err := statement.ParsePrivateKey(data)
	if err != nil {
		return nil
	}

	block, _ := pem.Decode(data)
	public, _ := ssh.NewPublicKey(private.Public())
	if bytes.Count(block.Bytes, public.Marshal()) != 2 { // The file has two copies of the public key, and ssh requires both to match.
		return nil
	}

	if bytes.Contains(block.Bytes, []byte(checksum(private))) {
		return private
	}
	if key, is := private.(ed25519.PrivateKey); is && !key.Equal(ed25519.NewKeyFromSeed(key.Seed())) {
		return nil
	}
	return private
}

// SaveGrantProof saves a grant proof (the signed request and approvals) next to the grant's key. With it, `pim-ssh access ssh`
// needs no broker for as long as the certificate is valid.
func (g Grants) SaveGrantProof(dossier broker.Dossier) error {
	path, err := g.KeyPath(dossier.Stem())
	if err != nil {
		return err
	}
	data, err := json.Marshal(dossier)
	if err != nil {
		return fmt.Errorf("cannot encode the grant proof: %w", err)
	}
	return atomicfile.WriteNoDirSync(path+grantProofSuffix, data, 0o600)
}

// readGrantProof reads a grant proof that SaveGrantProof wrote, without verifying it.
func readGrantProof(path string) (dossier broker.Dossier, err error) {
	data, err := os.ReadFile(path)
	if err == nil {
		err = statement.DecodeStrict(data, &dossier)
	}
	return dossier, err
}

// Saved reads and verifies the grant proofs that SaveGrantProof wrote. It skips proofs that are invalid or belong to
// another user, and deletes the files of expired grants.
func (g Grants) Saved() ([]client.Request, error) {
	dir, err := g.Dir()
	if err != nil {
		return nil, err
	}
	paths, err := filepath.Glob(filepath.Join(dir, "g-*"+grantProofSuffix))
	if err != nil {
		return nil, err
	}

	var saved []client.Request
	for _, path := range paths {
		dossier, err := readGrantProof(path)
		if err != nil {
			continue
		}
		r, err := g.VerifyDossier(dossier)
		if err != nil || r.Grant == nil || !g.Owns(r) {
			continue
		}
		if g.Clock() >= r.Grant.Until {
			g.removeFiles(dossier.Stem())
			continue
		}
		saved = append(saved, r)
	}
	return saved, nil
}

// Put saves a key and its certificate in the runtime directory, and also loads them into the ssh-agent if intoAgent is
// set. It returns InAgent if they were loaded, and otherwise the key's path.
func (g Grants) Put(grant broker.Grant, private crypto.Signer, certificate *ssh.Certificate,
	intoAgent bool) (string, error) {
	path, err := g.KeyPath(grant.Stem)
	if err != nil {
		return "", err
	}

	if err := g.SaveKey(grant.Stem, private); err != nil {
		return "", err
	}
	line := ssh.MarshalAuthorizedKey(certificate)
	if err := atomicfile.WriteNoDirSync(path+CertificateSuffix, line, 0o600); err != nil {
		return "", err
	}

	_ = g.RemoveFromAgent(grant.Stem) // Remove the grant's old certificate, because ssh would offer it before the new one.
	if intoAgent && g.loadIntoAgent(grant, private, certificate) {
		path = InAgent
	}
	return path, g.LinkLogins()
}

// loadIntoAgent loads a certificate into the ssh-agent and reports whether it is really there. Some ssh-agents report
// success but keep only the key.
func (g Grants) loadIntoAgent(grant broker.Grant, private crypto.Signer, certificate *ssh.Certificate) bool {
	if storesKeys(g.Socket) {
		return false
	}
	agent, err := DialAgent(g.Socket)
	if err != nil {
		return false
	}
	defer agent.Close()
	if agent.load(private, certificate, fmt.Sprintf("pim-ssh %s %s", grant.ID, grant.Role), g.Clock()) != nil {
		return false
	}
	held, err := agent.certificates(grant.Stem.Principal())
	return err == nil && len(held) > 0
}

// storesKeys reports whether the socket belongs to gpg-agent or the Windows ssh-agent. Both would keep every grant's
// key on disk for ever.
func storesKeys(socket string) bool {
	if isNamedPipe(socket) {
		return true
	}
	target, err := filepath.EvalSymlinks(socket)
	return err == nil && filepath.Base(target) == "S.gpg-agent.ssh"
}

// Certificate returns a certificate for the grant that ssh can use now, or nil. The second result is the certificate's
// location: InAgent or the key's path.
func (g Grants) Certificate(grant broker.Grant) (certificate *ssh.Certificate, where string) {
	if agent, err := DialAgent(g.Socket); err == nil {
		defer agent.Close()
		held, _ := agent.certificates(grant.Stem.Principal())
		for _, certificate := range held {
			if g.fits(grant, certificate) {
				return certificate, InAgent
			}
		}
	}
	return g.CertificateInFile(grant)
}

// CertificateInFile is like Certificate, but looks only in the runtime directory.
func (g Grants) CertificateInFile(grant broker.Grant) (certificate *ssh.Certificate, keyPath string) {
	path, err := g.KeyPath(grant.Stem)
	if err != nil {
		return nil, ""
	}
	certificate, err = ReadCertificate(path)
	if err != nil || !g.fits(grant, certificate) {
		return nil, ""
	}
	return certificate, path
}

// fits reports whether a certificate is valid for the grant, and has all the SSH permissions that the grant allows. The
// role may have gained a permission since the certificate was issued. fits then returns false, so that the caller
// fetches a new certificate.
func (g Grants) fits(grant broker.Grant, certificate *ssh.Certificate) bool {
	return g.CheckCertificate(grant, certificate, grant.Keys...) == nil &&
		len(certificate.Extensions) > len(grant.Permit)
}

// ReadCertificate reads the certificate beside an intact private key. It does not verify the certificate.
func ReadCertificate(keyPath string) (*ssh.Certificate, error) {
	data, _ := os.ReadFile(keyPath) // if the file is unreadable, parseKey fails below
	if parseKey(data) == nil {
		return nil, fs.ErrNotExist
	}
	line, err := os.ReadFile(keyPath + CertificateSuffix)
	if err != nil {
		return nil, err
	}
	return certs.Parse(line)
}

// RemoveEnded removes the keys and certificates of grants that a broker reports as ended. This matters because ssh
// offers every key that it finds, and servers allow only a few attempts. If the broker is wrong, `pim-ssh access cert` fetches
// the certificate again.
func (g Grants) RemoveEnded(ctx context.Context) error {
	held, err := g.heldPrincipals()
	if err != nil || len(held) == 0 {
		return err
	}

	reads, err := g.API(ctx)
	if err != nil {
		return err
	}
	// Check all grants as well as the user's own, because the ssh-agent may hold a grant that was requested under
	// another user name.
	for _, list := range []func(context.Context) ([]api.GrantView, error){reads.OwnGrants, reads.Grants} {
		views, err := list(ctx)
		if err != nil {
			return err
		}
		for _, view := range views {
			if view.Phase == broker.PhaseWaiting || view.Phase == broker.PhaseActive {
				delete(held, view.ID.Stem().Principal())
			}
		}
		if len(held) == 0 {
			return nil
		}
	}

	for principal := range held {
		if stem, invalid := broker.ParsePrincipal(principal); invalid == nil {
			err = errors.Join(err, g.Remove(stem))
		}
	}
	return err
}

// heldPrincipals returns the principals of the grants in the ssh-agent and in the runtime directory.
func (g Grants) heldPrincipals() (map[string]bool, error) {
	held := map[string]bool{}
	if agent, err := DialAgent(g.Socket); err == nil {
		defer agent.Close()
		if held, err = agent.grantPrincipals(g.Chain()); err != nil {
			return nil, err
		}
	}
	saved, err := g.Saved()
	for _, r := range saved {
		held[r.Grant.Stem.Principal()] = true
	}
	return held, err
}

// Remove removes a grant's key and certificate from the ssh-agent and the runtime directory.
func (g Grants) Remove(stem broker.Stem) error {
	return errors.Join(g.RemoveFromAgent(stem), g.removeFiles(stem), g.LinkLogins())
}

// RemoveSignedOut is part of logout. It deletes the keys of grants that were requested with an SSO session, and returns
// the grants' IDs. Call it after the saved SSO session has been deleted.
//
// It keeps the grants of a user whose SSH key is in the policy, because that user remains logged in through the key. It
// also keeps the grants of other deployments.
func (g Grants) RemoveSignedOut() (removed []broker.GrantID, _ error) {
	dir, err := g.Dir()
	if err != nil {
		return nil, err
	}
	files, err := os.ReadDir(dir)
	for _, file := range files {
		id, invalid := broker.ParseGrantID(file.Name())
		if invalid == nil && g.isSignedOut(filepath.Join(dir, file.Name())) {
			removed = append(removed, id)
			err = errors.Join(err, g.Remove(id.Stem()))
		}
	}
	return removed, err
}

// isSignedOut reports whether logout should delete the grant key at keyPath. It finds out who requested the grant from
// the grant proof that is saved next to the key. It does not verify the proof, because logout must work even without
// the identity provider's signing keys.
//
// The key of a pending request has no proof yet, so the requester is unknown. Such a key is kept only if a user remains
// logged in through an SSH key that the policy lists.
func (g Grants) isSignedOut(keyPath string) bool {
	dossier, err := readGrantProof(keyPath + grantProofSuffix)
	if err != nil {
		return g.Person() == ""
	}
	opened, err := statement.Open(dossier.Request)
	if err != nil {
		return false
	}
	head := opened.Body.Header()
	return head.Deployment == g.Chain().Deployment() && !head.SignIn.IsZero() && head.Person != g.Person()
}

// RemoveFromAgent removes a grant's key and certificate from the ssh-agent, if one is running.
func (g Grants) RemoveFromAgent(stem broker.Stem) error {
	agent, err := DialAgent(g.Socket)
	if err != nil {
		return nil
	}
	defer agent.Close()
	return agent.removeCertificates(stem.Principal())
}

// CertificateType returns the type of the certificates for the keys that pim-ssh makes.
func (g Grants) CertificateType() string { return g.Policy().GrantKeyType().CertificateAlgorithm() }

// AgentHasOnlyGrants looks at the ssh-agent's certificates of the type that pim-ssh uses (see CertificateType). It
// returns true if there is at least one, and all of them belong to pim-ssh grants.
func (g Grants) AgentHasOnlyGrants() bool {
	agent, err := DialAgent(g.Socket)
	if err != nil {
		return false
	}
	defer agent.Close()
	return agent.hasOnlyGrants(g.CertificateType())
}

// HasFiles reports whether the runtime directory holds anything that belongs to a request or grant.
func (g Grants) HasFiles(stem broker.Stem) bool {
	path, err := g.KeyPath(stem)
	left, _ := filepath.Glob(path + "*")
	return err == nil && len(left) > 0
}

func (g Grants) removeFiles(stem broker.Stem) error {
	path, err := g.KeyPath(stem)
	if err != nil {
		return err
	}
	var failed error
	for _, suffix := range []string{"", CertificateSuffix, grantProofSuffix} {
		failed = errors.Join(failed, atomicfile.RemoveNoSync(path+suffix))
	}
	return failed
}
