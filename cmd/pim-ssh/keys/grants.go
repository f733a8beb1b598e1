package keys

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ed25519"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/go-json-experiment/json"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/client"
	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/statement"
	"pim-ssh/certs"
)

// Grants keeps the keys and certificates of a person's grants where ssh clients find them: in the runtime directory,
// and in the ssh-agent if that takes them.
//
// pim-ssh makes a new key for each request, which opens nothing after its window. The directory is in memory on most
// machines and goes with the login. A lost key costs one more signature: `pim-ssh cert` names a new one.
type Grants struct {
	*client.Client
	Dir        func() (string, error) // the runtime directory, made if need be
	SavedHosts func(prefix string) []hoststore.Summary
	Socket     string // of the ssh-agent; "": none is running
}

// InAgent is where Put and Certificate say that a certificate is, when the ssh-agent has it.
const InAgent = "ssh-agent"

// Suffixes of the files beside a private key: its certificate, and the dossier that proves the grant.
const (
	CertificateSuffix = "-cert.pub"
	dossierSuffix     = ".dossier"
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

// SavedKey reads what SaveKey wrote; nil without an error when there is none, or it is damaged: a new key replaces it.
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

// checksum is for the comment in a key's file. It spares each login the 2 ms that deriving an Ed25519 public key takes.
func checksum(private crypto.Signer) string {
	key, _ := private.(ed25519.PrivateKey) // parsing checks the other types
	return statement.HashOf(key).String()
}

// parseKey returns nil for a damaged key. The format has no checksum, so a key whose halves do not match still parses.
func parseKey(data []byte) crypto.Signer {
	private, err := statement.ParsePrivateKey(data)
	if err != nil {
		return nil
	}
	block, _ := pem.Decode(data)
	public, _ := ssh.NewPublicKey(private.Public())
	if bytes.Count(block.Bytes, public.Marshal()) != 2 { // ssh compares the two copies in the file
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

// SaveDossier saves what proves a grant, so that `pim-ssh ssh` needs no broker while the certificate lasts.
func (g Grants) SaveDossier(dossier broker.Dossier) error {
	path, err := g.KeyPath(dossier.Stem())
	if err != nil {
		return err
	}
	data, err := json.Marshal(dossier)
	if err != nil {
		return fmt.Errorf("cannot encode the grant proof: %w", err)
	}
	return atomicfile.WriteNoDirSync(path+dossierSuffix, data, 0o600)
}

// readDossier reads a grant proof that SaveDossier wrote, without verifying it.
func readDossier(path string) (dossier broker.Dossier, err error) {
	data, err := os.ReadFile(path)
	if err == nil {
		err = statement.DecodeStrict(data, &dossier)
	}
	return dossier, err
}

// Saved verifies again what SaveDossier wrote. It leaves out what proves no grant of the person's, and removes what is
// over.
func (g Grants) Saved() ([]client.Request, error) {
	dir, err := g.Dir()
	if err != nil {
		return nil, err
	}
	paths, err := filepath.Glob(filepath.Join(dir, "g-*"+dossierSuffix))
	if err != nil {
		return nil, err
	}
	var saved []client.Request
	for _, path := range paths {
		dossier, err := readDossier(path)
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

// Put puts a key with its certificate into the runtime directory, and if it is told so into the ssh-agent. It returns
// InAgent, or else the path of the key.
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
	_ = g.RemoveFromAgent(grant.Stem) // ssh would offer an outdated certificate first
	if intoAgent && g.loadIntoAgent(grant, private, certificate) {
		path = InAgent
	}
	return path, g.LinkLogins()
}

// loadIntoAgent reports whether the ssh-agent has the certificate afterwards. Some say yes and keep only the key.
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

// storesKeys recognises gpg-agent and the agent of Windows. They would keep every grant's key on the disk for ever.
func storesKeys(socket string) bool {
	if isNamedPipe(socket) {
		return true
	}
	target, err := filepath.EvalSymlinks(socket)
	return err == nil && filepath.Base(target) == "S.gpg-agent.ssh"
}

// Certificate returns a certificate of the grant that ssh can use now, and where it is, as Put says it; nil when there
// is none.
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

// CertificateInFile is Certificate for the runtime directory alone.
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

// fits is false also for a certificate from before the role permitted more, so that a new one is collected.
func (g Grants) fits(grant broker.Grant, certificate *ssh.Certificate) bool {
	return g.CheckCertificate(grant, certificate, grant.Keys...) == nil &&
		len(certificate.Extensions) > len(grant.Permit)
}

// ReadCertificate reads the certificate beside an intact private key. It does not verify the certificate.
func ReadCertificate(keyPath string) (*ssh.Certificate, error) {
	data, _ := os.ReadFile(keyPath) // a missing key is like an empty one
	if parseKey(data) == nil {
		return nil, fs.ErrNotExist
	}
	line, err := os.ReadFile(keyPath + CertificateSuffix)
	if err != nil {
		return nil, err
	}
	return certs.Parse(line)
}

// RemoveEnded removes the keys and certificates whose grants are over, as a broker says: ssh offers every one it finds,
// and a server accepts few attempts. Where the broker is wrong, `pim-ssh cert` collects the certificate again.
func (g Grants) RemoveEnded(ctx context.Context) error {
	held, err := g.heldPrincipals()
	if err != nil || len(held) == 0 {
		return err
	}
	reads, err := g.API(ctx)
	if err != nil {
		return err
	}
	// The ssh-agent may also hold a grant that the user got under another name.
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

// RemoveSignedOut removes the keys that a sign-in asked for, once the client has forgotten it. It returns their grants.
// The grants of the listed person who joined stay, and so do those of other deployments.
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

// isSignedOut verifies nothing: a key must go also when the provider's keys are no longer here. A request that waits has
// no dossier yet; it can be a listed person's only if one has joined.
func (g Grants) isSignedOut(keyPath string) bool {
	dossier, err := readDossier(keyPath + dossierSuffix)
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

// AgentHasOnlyGrants reports whether the ssh-agent has certificates of CertificateType, and all of them are of grants.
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
	for _, suffix := range []string{"", CertificateSuffix, dossierSuffix} {
		failed = errors.Join(failed, atomicfile.RemoveNoSync(path+suffix))
	}
	return failed
}
