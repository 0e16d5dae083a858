package sqlite

import (
	"debug/buildinfo"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"

	"github.com/gofrs/flock"
	"golang.org/x/sys/unix"
)

// Every connection holds a POSIX lock on the database file, and this release also holds a flock on
// the -wal file. Linux lists both in /proc/locks, which shows the processes of older releases. One
// that is overlooked, for example in another container, is refused like one that starts later.

const module = "github.com/strandline/strandline"

// markCurrent holds the flock until the result is closed. SQLite has no lock on that file, so
// closing it releases nothing else. Without the lock, this process passes for an older one.
func markCurrent(path string) *flock.Flock {
	mark := flock.New(walOf(path), flock.SetFlag(os.O_RDONLY))
	_, _ = mark.TryRLock()
	return mark
}

func walOf(path string) string {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real
	}
	return path + "-wal"
}

// olderProcesses returns the processes of older releases that have the catalog open.
func olderProcesses(path string) []int {
	locks, err := os.ReadFile("/proc/locks")
	if err != nil {
		return nil
	}
	current := append(lockHolders(string(locks), "FLOCK", walOf(path)), os.Getpid())
	return slices.DeleteFunc(lockHolders(string(locks), "POSIX", path), func(pid int) bool {
		return slices.Contains(current, pid) || !mayUseModule(pid)
	})
}

// lockHolders reads lines such as "1: POSIX ADVISORY READ 812 fe:00:1083 0 EOF". It ignores the
// device, which stat reports differently on some file systems.
func lockHolders(locks, kind, path string) (pids []int) {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil {
		return nil
	}
	for line := range strings.Lines(locks) {
		if f := strings.Fields(line); len(f) > 5 && f[1] == kind && strings.HasSuffix(f[5], fmt.Sprint(":", st.Ino)) {
			if pid, _ := strconv.Atoi(f[4]); pid > 0 && !slices.Contains(pids, pid) {
				pids = append(pids, pid)
			}
		}
	}
	return pids
}

// mayUseModule rules out other programs, such as sqlite3 or a backup tool.
func mayUseModule(pid int) bool {
	info, err := buildinfo.ReadFile(fmt.Sprintf("/proc/%d/exe", pid))
	if err != nil {
		return errors.Is(err, fs.ErrPermission)
	}
	return info.Main.Path == module || slices.ContainsFunc(info.Deps, func(m *debug.Module) bool { return m.Path == module })
}
