package localtier

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/localtier/wal"
)

const (
	// beatFile has a recent acknowledged heartbeat, for the writer's next run to compare with the catalog.
	// It is never synced. An old, torn or missing file can hide a loss, but never suggests one.
	beatFile     = "heartbeat"
	beatHeader   = 8 + 8
	maxBeatBytes = 4 << 10
)

func encodeBeat(beat *lostcommits.Beat) []byte {
	b := binary.LittleEndian.AppendUint64(nil, uint64(beat.Version))
	b = binary.LittleEndian.AppendUint64(b, uint64(beat.Time.UnixNano()))
	b = append(b, beat.Key...)
	return binary.LittleEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
}

// decodeBeat returns nil unless b is valid.
func decodeBeat(b []byte) *lostcommits.Beat {
	end := len(b) - crc32.Size
	if end <= beatHeader || binary.LittleEndian.Uint32(b[end:]) != crc32.ChecksumIEEE(b[:end]) {
		return nil
	}
	return &lostcommits.Beat{
		Version: int64(binary.LittleEndian.Uint64(b)),
		Time:    time.Unix(0, int64(binary.LittleEndian.Uint64(b[8:]))),
		Key:     string(b[beatHeader:end]),
	}
}

// loadBeat returns nil if the writer's directory has no usable heartbeat.
func loadBeat(o Options, name string) *lostcommits.Beat {
	b, err := wal.ReadFile(o.fs(), filepath.Join(o.Dir, name), maxBeatBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		o.Logger.Warn("cannot read the previous run's last heartbeat; if the database lost it, that is not reported", "dir", o.Dir, "error", err)
	}
	return decodeBeat(b)
}

// saveBeat overwrites the file in place. All its heartbeats have the same length.
func saveBeat(fsys wal.FS, path string, beat *lostcommits.Beat) error {
	file, err := fsys.OpenWrite(path)
	if errors.Is(err, fs.ErrNotExist) {
		file, err = fsys.Create(path)
	}
	if err != nil {
		return err
	}
	_, err = file.WriteAt(encodeBeat(beat), 0)
	return errors.Join(err, file.Close())
}

// saveBeats keeps beatFile up to date. It has a goroutine of its own, so that a stalled disk delays no heartbeat.
func (a *assigner) saveBeats(ctx context.Context) {
	var saved *lostcommits.Beat
	o := &a.w.opts
	wakeup.Poll{Every: assign.Heartbeat}.Repeat(ctx, func() {
		last := a.limits.heartbeats.Last()
		if last == saved {
			return
		}
		if saveBeat(o.fs(), filepath.Join(o.Dir, beatFile), last) == nil { // the shards report a failing disk
			saved = last
		}
	})
}
