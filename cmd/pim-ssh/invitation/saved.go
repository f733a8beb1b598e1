package invitation

import (
	"encoding/json/v2"
	"errors"
	"io/fs"
	"os"

	"pim-ssh/cmd/pim-ssh/cli"
)

// savedFile is the path of a JSON file in the state directory that holds an invitation's progress. If "user add" or
// "login CODE" is interrupted, running it again continues from there.
type savedFile string

func savedFileAt(env *cli.Env, name ...string) (savedFile, error) {
	path, err := env.StatePath(name...)
	return savedFile(path), err
}

// read decodes the file into value. If the file does not exist, value is unchanged.
func (f savedFile) read(value any) error {
	data, err := os.ReadFile(string(f))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = json.Unmarshal(data, value)
	}
	if err != nil {
		return cli.Invalid("to start again: rm "+string(f), "cannot read the saved invitation: %v", err)
	}
	return nil
}

func (f savedFile) write(value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return cli.WriteFile(string(f), append(data, '\n'), 0o600)
}

func (f savedFile) remove() error { return os.RemoveAll(string(f)) }
