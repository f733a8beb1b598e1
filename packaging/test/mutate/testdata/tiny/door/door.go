package door

import (
	"errors"
	"os"
)

func Check(name string, age int) error {
	if name == "" || age < 18 {
		return errors.New("refused")
	}
	return checkLength(name)
}

func checkLength(name string) error {
	if len(name) > 8 {
		return errors.New("too long")
	}
	return nil
}

func Stay(wanted int) int { return min(wanted, 60) }

func Wait(turns uint) {
	for {
		if turns == 0 {
			return
		}
		turns--
	}
}

func Remove(path string) error {
	if err := os.Remove(path); err != nil {
		return err
	}
	return nil
}
