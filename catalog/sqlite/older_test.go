package sqlite

import (
	"bufio"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/streams/forgotten"
)

// holdCatalog is the other process. It has the catalog open until its input ends.
func holdCatalog(t *testing.T, path string, older bool) {
	if older {
		raw, err := sql.Open("sqlite", "file:"+path)
		if err == nil {
			t.Cleanup(func() { _ = raw.Close() })
			err = raw.QueryRowContext(t.Context(), "SELECT count(*) FROM stream").Scan(new(int))
		}
		if err != nil {
			t.Fatal(err)
		}
	} else {
		d, err := Open(t.Context(), Options{Path: path, ReadOnly: true})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = d.Close() })
	}
	fmt.Println("open")
	_, _ = io.Copy(io.Discard, os.Stdin)
}

func TestForgettingWaitsForOlderProcesses(t *testing.T) {
	t.Parallel()
	if path := os.Getenv("HOLD_CATALOG"); path != "" {
		holdCatalog(t, path, os.Getenv("HOLD_OLDER") == "true")
		return
	}
	locks, _ := os.ReadFile("/proc/locks")
	seesLocks := runtime.GOOS == "linux" && locks != nil
	path := filepath.Join(t.TempDir(), "catalog.db")
	d, err := Open(t.Context(), Options{Path: path, Create: true})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = d.Close() }()
	for _, older := range []bool{true, false} {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), "HOLD_CATALOG="+path, fmt.Sprint("HOLD_OLDER=", older))
		in, _ := child.StdinPipe()
		out, _ := child.StdoutPipe()
		if err := child.Start(); err != nil {
			t.Fatal(err)
		}
		if line, err := bufio.NewReader(out).ReadString('\n'); line != "open\n" {
			t.Fatalf("the other process: %q, %v", line, err)
		}
		_, err := d.ForgetStreams(t.Context(), catalog.ForgetBatch{})
		if want := older && seesLocks; errors.Is(err, forgotten.ErrOlderProcess) != want || !want && err != nil {
			t.Errorf("older %t: %v", older, err)
		}
		if err := errors.Join(in.Close(), child.Wait()); err != nil {
			t.Fatal(err)
		}
	}
	var version int
	if err := d.pool.QueryRowContext(t.Context(), "PRAGMA user_version").Scan(&version); err != nil || version <= schemaVersion {
		t.Errorf("an older release accepts version %d: %v", version, err)
	}
	for _, b := range []catalog.ForgetBatch{{Exclude03: true}, {}} {
		_, err := d.ForgetStreams(t.Context(), b)
		if err = errors.Join(err, d.pool.QueryRowContext(t.Context(), "PRAGMA user_version").Scan(&version)); err != nil || version <= forgetVersion {
			t.Errorf("release 0.3.0 accepts version %d: %v", version, err)
		}
	}
	for _, b := range []catalog.ForgetBatch{{Exclude04: true}, {Exclude03: true}} {
		_, err := d.ForgetStreams(t.Context(), b)
		if err = errors.Join(err, d.pool.QueryRowContext(t.Context(), "PRAGMA user_version").Scan(&version)); err != nil || version <= after03Version {
			t.Errorf("release 0.4.0 accepts version %d: %v", version, err)
		}
	}
	again, err := Open(t.Context(), Options{Path: path})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := again.Now(t.Context()); errors.Join(err, again.Close()) != nil {
		t.Error(err)
	}
}

func FuzzLockHolders(f *testing.F) {
	f.Add("1: POSIX  ADVISORY  READ 812 fe:00:1083 0 EOF\n2: -> FLOCK ADVISORY WRITE -1 00:01:2 0 EOF")
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, locks string) {
		for _, pid := range lockHolders(locks, "POSIX", dir) {
			if pid <= 0 {
				t.Errorf("process %d", pid)
			}
		}
	})
}
