package sqlite

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
	driver "modernc.org/sqlite"
	lib "modernc.org/sqlite/lib"

	"github.com/strandline/strandline/catalog"
)

const (
	// reserveStep is small, because whatever filled the disk may take the released space first.
	reserveStep = 128 << 10
	refillEvery = time.Minute
)

// reserve is a file that only occupies disk space, and shrinks when the catalog needs that space.
// It is best effort: if it fails, the caller reports the full disk.
type reserve struct {
	db       string // the catalog's path
	want     int64  // 0 disables it
	restart  int64  // in addition to want; see Options.RestartReserveBytes
	refilled time.Time
}

func (r *reserve) path() string { return r.db + "-reserve" }

func fileSize(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return info.Size()
}

// refill restores the file's size, unless that would take more than half of the free space.
func (r *reserve) refill() {
	if r.want <= 0 || time.Since(r.refilled) < refillEvery {
		return
	}
	r.refilled = time.Now()
	free, known := r.freeBytes()
	for _, size := range []int64{r.want + r.restart, r.want} {
		if known && fileSize(r.path()) < size && free >= float64(2*size) {
			_ = os.WriteFile(r.path(), make([]byte, size), 0o600) // the next refill tries again
		}
	}
}

func (r *reserve) freeBytes() (free float64, known bool) {
	var disk unix.Statfs_t
	err := unix.Statfs(filepath.Dir(r.db), &disk)
	return float64(disk.Bavail) * float64(disk.Bsize), err == nil
}

// releaseForRestart runs only at Open: while the disk is filling up, the cause would take the space.
func (r *reserve) releaseForRestart() {
	if free, known := r.freeBytes(); known && free < float64(r.restart) && fileSize(r.path()) > r.want {
		r.release(fileSize(r.path()) - r.want)
	}
}

// release frees up to n bytes, and reports whether any were left.
func (r *reserve) release(n int64) bool {
	size := fileSize(r.path())
	return r.want > 0 && size > 0 && os.Truncate(r.path(), max(size-n, 0)) == nil
}

// outOfSpace includes a failure to grow the -shm file, which SQLite reports as an I/O error.
func outOfSpace(err error) bool {
	var e *driver.Error
	return errors.Is(err, catalog.ErrNoSpace) || errors.As(err, &e) && e.Code() == lib.SQLITE_IOERR_SHMSIZE
}

// commitWithReserve is commit, retried while the disk is full and space can be found.
func (w *committer) commitWithReserve(group []*request) ([]error, error) {
	for first := true; ; first = false {
		errs, err := w.commit(group)
		if err == nil {
			w.reserve.refill()
		}
		if w.reserve.want <= 0 || !errors.Is(err, catalog.ErrNoSpace) || errors.Is(err, catalog.ErrAmbiguous) {
			return errs, err
		}
		if rewound := first && !w.sick && w.rewindLog(); !rewound && !w.reserve.release(reserveStep) {
			return errs, err
		}
	}
}

// rewindLog checkpoints, so that later commits overwrite the log instead of extending it.
// Without it, lease renewals alone would use up the reserve.
func (w *committer) rewindLog() bool {
	t := &tx{ctx: context.Background(), c: w.c}
	var pages, busy, logged, copied int64
	if _, err := t.one("PRAGMA page_count", nil, &pages); err != nil {
		return false
	}
	growth := pages*pageBytes - fileSize(w.reserve.db)
	if growth > fileSize(w.reserve.path()) {
		return false
	}
	if growth > 0 {
		w.reserve.release(growth)
	}
	_, err := t.one("PRAGMA wal_checkpoint(RESTART)", nil, &busy, &logged, &copied)
	return err == nil && busy == 0
}
