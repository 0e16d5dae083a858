package wal

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"testing"
)

// Busy syncs take another path into the kernel. It must report the same results, also
// while the garbage collector stops and scans the goroutines.
func TestOverlappingSyncsReportTheirResults(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	reader, pipe, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 20 {
				_, err := file.WriteAt([]byte("row"), 0)
				if err = errors.Join(err, syncData(file, false, true)); err != nil {
					t.Errorf("sync of a file: %v", err)
				}
				if err := syncData(pipe, false, true); !errors.Is(err, syscall.EINVAL) {
					t.Errorf("sync of a pipe returned %v, want EINVAL", err)
				}
			}
		})
	}
	for range 5 {
		runtime.GC()
	}
	wg.Wait()
	if err := errors.Join(file.Close(), reader.Close(), pipe.Close()); err != nil {
		t.Fatal(err)
	}
}
