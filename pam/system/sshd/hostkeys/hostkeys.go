// Package hostkeys reads the public host keys of an sshd on this machine.
//
// The host sends them to the brokers, so that users' ssh can verify the host without asking. They authenticate the
// host, not its users. The package has one file.
package hostkeys

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/filewatch"
	"pim-ssh/pam/system/sshd"
)

// Reader reads the host keys that an sshd says it uses. It runs sshd again only if a file has changed.
type Reader struct {
	Server sshd.Server
	Watch  *filewatch.Watch // optional; makes frequent calls of Read cheaper while no file changes

	mu    sync.Mutex                  // guards the rest, for the whole of Read
	files []string                    // the key files at the last call
	seen  map[string]system.FileState // the state of the configuration and key files at the last call
	keys  []statement.Key
}

func (h *Reader) fileStates() map[string]system.FileState {
	config := h.Server.ConfigFile()
	dropIns, _ := filepath.Glob(config + ".d/*") // the patterns are valid
	keys, _ := filepath.Glob(filepath.Dir(config) + "/ssh_host_*")
	files := slices.Concat([]string{config, filepath.Dir(config), config + ".d"}, dropIns, keys, h.files)
	h.Watch.Add(files...)
	states := map[string]system.FileState{}
	for _, file := range files {
		states[file] = system.StateOf(file)
	}
	return states
}

// ErrNoKey means that sshd has no host key of a type that signed messages support.
var ErrNoKey = errors.New("sshd has no ECDSA, Ed25519, RSA or ssh-mldsa44-ed25519 host key")

// Read returns the keys, sorted. It leaves out key types that signed messages do not support.
func (h *Reader) Read(ctx context.Context) ([]statement.Key, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.Watch.Changed() && h.seen != nil {
		return h.keys, nil
	}

	now := h.fileStates() // stat the files before running sshd, so that the next call notices any change made in between
	if maps.Equal(now, h.seen) {
		return h.keys, nil
	}

	h.seen = nil // after an error the next call tries again
	files, err := h.keyFiles(ctx)
	if err != nil {
		return nil, err
	}

	var keys []statement.Key
	for _, file := range files {
		if info, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) || (err == nil && info.Size() == 0) {
			continue // sshd lists all its default files, even those without a key
		}
		public, err := publicHalf(ctx, file)
		if err != nil {
			return nil, err
		}
		if key, err := statement.KeyOf(public); err == nil {
			keys = append(keys, key)
		}
	}

	keys = lists.SortedSet(keys)
	if len(keys) == 0 {
		return nil, ErrNoKey
	}
	if len(keys) > statement.MaxKeys {
		return nil, fmt.Errorf("sshd has %d host keys, but at most %d can be enrolled", len(keys), statement.MaxKeys)
	}

	// If sshd named a key file that is new to us, its state may be missing from "now", and we would miss changes to it.
	// So cache the result only if we already knew all the files.
	if !slices.ContainsFunc(files, func(file string) bool { return !slices.Contains(h.files, file) }) {
		h.seen = now
	}
	h.files = files
	h.keys = keys
	return keys, nil
}

// keyFiles returns the paths in the server's HostKey settings. It normally asks sshd -T. If that might need DNS, which
// the agent cannot reach, it parses the configuration itself. The result is the same, because no Match block can change
// HostKey.
func (h *Reader) keyFiles(ctx context.Context) ([]string, error) {
	if !h.Server.NeedsResolver() {
		settings, err := h.Server.Settings(ctx, "root", sshd.Local())
		return settings.All("HostKey"), err
	}

	config, err := sshd.ReadConfig(h.Server.ConfigFile())
	var files []string
	for _, d := range config {
		if d.Keyword == "hostkey" {
			files = append(files, d.Value)
		}
	}
	if files == nil {
		files = []string{"/etc/ssh/ssh_host_rsa_key", "/etc/ssh/ssh_host_ecdsa_key", "/etc/ssh/ssh_host_ed25519_key",
			"/etc/ssh/ssh_host_mldsa44_ed25519_key"}
	}
	return files, err
}

// publicHalf returns the public key for a host key file, or nil if the key's type is unknown. It derives the key from
// the private key with ssh-keygen, because the .pub file next to it may belong to a different key. If that fails, it
// reads the .pub file after all, which is the only file if sshd uses a HostKeyAgent.
func publicHalf(ctx context.Context, file string) (ssh.PublicKey, error) {
	var out []byte
	err := fmt.Errorf("%s: %w", file, system.ErrNotRegular)
	if !system.IsSpecial(file) {
		out, err = system.Run(ctx, nil, "ssh-keygen", "-y", "-P", "", "-f", file)
	}
	if err != nil {
		data, missing := system.ReadRegular(strings.TrimSuffix(file, ".pub") + ".pub")
		if missing != nil {
			return nil, errors.Join(err, missing)
		}
		out = data
	}
	public, _, _, _, _ := ssh.ParseAuthorizedKey(out)
	return public, nil
}
