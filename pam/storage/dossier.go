package storage

import (
	"fmt"
	"path/filepath"

	"pim-ssh/broker"
	"pim-ssh/broker/idtoken"
	"pim-ssh/broker/statement"
)

// ProviderKeys are the keys that signed the tokens of one dossier, and were their providers' when it was proved.
type ProviderKeys map[statement.IssuerName][]idtoken.Key

// dossierFile is a dossier on disk. Without keys it is what every release wrote.
type dossierFile struct {
	broker.Dossier
	ProviderKeys ProviderKeys `json:"provider_keys,omitempty"`
}

// PutDossier writes a dossier, with the keys that proved it if it rests on a sign-in.
func (s *Spool) PutDossier(d broker.Dossier, keys ProviderKeys) error {
	return s.PutJSON(dossierFile{d, keys}, DossierDir, string(d.Stem())+".json")
}

// DropDossier removes a dossier; its tombstone stays.
func (s *Spool) DropDossier(stem broker.Stem) { s.Discard(dossierPath(stem)) }

func dossierPath(stem broker.Stem) string { return filepath.Join(DossierDir, string(stem)+".json") }

// loadDossiers reads all dossiers and sets aside those that cannot be read.
func (s *Spool) loadDossiers() (map[broker.Stem]broker.Dossier, map[broker.Stem]ProviderKeys, error) {
	names, err := s.List(DossierDir)
	if err != nil {
		return nil, nil, err
	}
	found, keys := map[broker.Stem]broker.Dossier{}, map[broker.Stem]ProviderKeys{}
	for _, name := range names {
		d, err := s.readDossier(name)
		if err != nil {
			s.SetAside(err, DossierDir, name)
			continue
		}
		found[d.Stem()], keys[d.Stem()] = d.Dossier, d.ProviderKeys
	}
	return found, keys, nil
}

func (s *Spool) readDossier(name string) (dossierFile, error) {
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
