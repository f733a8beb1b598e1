package storage

import (
	"fmt"
	"path/filepath"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
)

// ProviderKeys holds the identity providers' public keys for the ID tokens in one grant proof. These keys were valid at
// the time when the host verified the proof.
type ProviderKeys map[statement.IssuerName][]idtoken.Key

// dossierFile is the format of a grant proof (broker.Dossier) on disk. If ProviderKeys is empty, every older release
// can read the file too.
type dossierFile struct {
	broker.Dossier
	ProviderKeys ProviderKeys `json:"provider_keys,omitempty"`
}

// PutDossier writes a grant proof, with the identity providers' keys that verified it, if any.
func (s *AgentDir) PutDossier(d broker.Dossier, keys ProviderKeys) error {
	return s.PutJSON(dossierFile{d, keys}, DossierDir, string(d.Stem())+".json")
}

// DropDossier removes a grant proof; its tombstone stays.
func (s *AgentDir) DropDossier(stem broker.Stem) { s.Discard(dossierPath(stem)) }

func dossierPath(stem broker.Stem) string { return filepath.Join(DossierDir, string(stem)+".json") }

// loadDossiers reads all grant proofs and sets aside those that cannot be read.
func (s *AgentDir) loadDossiers() (map[broker.Stem]broker.Dossier, map[broker.Stem]ProviderKeys, error) {
	names, err := s.List(DossierDir)
	if err != nil {
		return nil, nil, err
	}

	found := map[broker.Stem]broker.Dossier{}
	keys := map[broker.Stem]ProviderKeys{}
	for _, name := range names {
		d, err := s.readDossier(name)
		if err != nil {
			s.SetAside(err, DossierDir, name)
			continue
		}
		found[d.Stem()] = d.Dossier
		keys[d.Stem()] = d.ProviderKeys
	}
	return found, keys, nil
}

func (s *AgentDir) readDossier(name string) (dossierFile, error) {
	data, err := s.Read(DossierDir, name)
	if err != nil {
		return dossierFile{}, err
	}
	var d dossierFile
	if err := statement.DecodeStrict(data, &d); err != nil {
		return dossierFile{}, err
	}
	if want := string(d.Stem()) + ".json"; name != want {
		return dossierFile{}, fmt.Errorf("the file contains the grant proof that belongs in %s", want)
	}
	return d, nil
}
