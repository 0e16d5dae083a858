package wal

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestTheKernelsQueueLeavesRefusedFilesToTheCaller(t *testing.T) {
	q := newSyncQueue()
	if q == nil {
		t.Log("this kernel has no asynchronous I/O, so rounds use goroutines")
		return
	}
	file, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	reader, pipe, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	regular, refused := osFile{File: file}, osFile{File: pipe}
	for want, files := range [][]File{{refused, regular}, {regular, refused, regular}, {regular, regular}} {
		unset := errors.New("unset")
		results := []error{unset, unset, unset}
		n, err := q.sync(files, results)
		if err != nil {
			t.Fatal(err)
		}
		if n != want || errors.Join(results[:n]...) != nil {
			t.Errorf("synced %d files with results %v, want %d", n, results, want)
		}
	}
	if err := (aioEvent{result: -int64(syscall.EIO)}).err(regular); !errors.Is(err, syscall.EIO) {
		t.Errorf("a failed sync returned %v, want EIO", err)
	}
	if err := errors.Join(file.Close(), reader.Close(), pipe.Close()); err != nil {
		t.Fatal(err)
	}
}
