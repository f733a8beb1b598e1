package atomicfile

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestWrittenFileHasItsModeAndOwner(t *testing.T) {
	path := filepath.Join(t.TempDir(), "rules")
	uid := os.Getuid()
	if uid == 0 {
		uid = 61001 // only root may give a file away
	}
	if err := WriteOwned(path, []byte("text"), 0o440, uid, os.Getgid()); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(path)
	if err != nil || info.Mode() != 0o440 || int(info.Sys().(*syscall.Stat_t).Uid) != uid {
		t.Errorf("%+v, %v", info, err)
	}
}

func TestFailedFileOperationsReturnErrors(t *testing.T) {
	dir := t.TempDir()
	occupied := filepath.Join(dir, "occupied")
	data := []byte("text")
	if err := os.MkdirAll(filepath.Join(occupied, "entry"), fs.ModePerm); err != nil {
		t.Fatal(err)
	}
	for name, err := range map[string]error{
		"Write":                        Write(occupied, data, 0o600),
		"WriteOwned":                   WriteOwned(occupied, data, 0o600, os.Getuid(), os.Getgid()),
		"WriteNoDirSync":               WriteNoDirSync(occupied, data, 0o600),
		"WriteNoSync":                  WriteNoSync(filepath.Join(dir, "missing", "file"), data),
		"WriteNoSync over a directory": WriteNoSync(occupied, data),
		"Remove":                       Remove(occupied),
		"RemoveNoSync":                 RemoveNoSync(occupied),
		"SyncDir":                      SyncDir("/proc"), // which cannot be synced
	} {
		if err == nil {
			t.Errorf("%s returned no error", name)
		}
	}
}

func TestContentThatCannotBeWrittenIsAnError(t *testing.T) {
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer full.Close()
	if bytesOf([]byte("text"))(full) == nil {
		t.Error("a truncated file would replace the old one")
	}
}

func TestRemovingAMissingFileSucceeds(t *testing.T) {
	if err := Remove(filepath.Join(t.TempDir(), "missing", "file")); err != nil {
		t.Error(err)
	}
}

func TestTemporaryFilesAreRecognised(t *testing.T) {
	if !IsTemporary(".tmp-123~") || IsTemporary("s-1.json") {
		t.Error("the names are not told apart")
	}
}
