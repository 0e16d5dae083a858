package localtier

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/localtier/internal/mirroring"
	"github.com/strandline/strandline/segment"
)

func wantUnready(t *testing.T, w *Writer, reason string) {
	t.Helper()
	if err := w.Ready(); err == nil || !strings.Contains(err.Error(), reason) {
		t.Errorf("Ready returned %v, want an error about %q", err, reason)
	}
}

func TestMirroredWriterIsUnreadyAfterARestartInAnOutage(t *testing.T) {
	t.Parallel()
	withSlowBucket(t, 2, Config{}, func(t *testing.T, b *slowBucket) {
		b.enableMirror()
		b.unchecked.Store(true)
		for _, ack := range []Ack{AckLocal, AckDefault} {
			o := b.writer.opts
			o.Config.Ack = ack
			abandon(t, b.writer)
			restarted, err := Open(t.Context(), o)
			noError(t, err)
			if b.writer = restarted; ack == AckLocal {
				noError(t, restarted.Ready())
			}
		}
		wantUnready(t, b.writer, "first upload")
		b.unchecked.Store(false)
		time.Sleep(time.Minute)
		noError(t, b.writer.Ready())
		b.append(b.streams[0], 1, AckDefault)
	})
}

func TestMirroredWriterIsUnreadyWithoutAKeyInAnOutage(t *testing.T) {
	t.Parallel()
	withSlowBucket(t, 2, Config{}, func(t *testing.T, b *slowBucket) {
		table := b.enableMirror()
		b.down.Store(true)
		b.writer.shards[1].mirror.Suspend(b.writer.shards[1].lastAbsorbed() + 1)
		time.Sleep(2 * time.Minute)
		noError(t, b.writer.Ready()) // shard 0 can still mirror

		noError(t, table.RetireKeys(t.Context(), 0))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := b.writer.Append(ctx, b.streams[0], []segment.Row{{}}, AckDefault); err == nil {
			t.Error("a row was acknowledged under a retired key")
		}
		wantUnready(t, b.writer, "mirror key")
		b.down.Store(false)
		time.Sleep(time.Minute)
		noError(t, b.writer.Ready())
	})
}

type blockedVacuum struct {
	mirrortable.Store
	err atomic.Pointer[error]
}

func (v *blockedVacuum) CheckVacuum(context.Context, int64) error { return *v.err.Load() }

func TestBlockedVacuumPausesMirroring(t *testing.T) {
	t.Parallel()
	withSlowBucket(t, 1, Config{}, func(t *testing.T, b *slowBucket) {
		table := &blockedVacuum{Store: b.writer.opts.mirror}
		table.err.Store(new(error))
		b.writer.limits.mirror.Table = table
		b.enableMirror()
		for _, blocked := range []error{mirrortable.ErrVacuumBlocked, nil} {
			table.err.Store(&blocked)
			time.Sleep(2 * mirroring.VacuumRecheck)
			if reported := b.writer.Status()[0].LastError; reported != "" {
				t.Errorf("the idle writer reports %q", reported)
			}
			b.append(b.streams[0], 1, AckMirrored)
			if s := b.writer.Status()[0]; s.MirrorFallbacks != 1 || strings.Contains(s.LastError, "vacuum") != (blocked != nil) {
				t.Errorf("with %v: %+v", blocked, s)
			}
		}
	})
}
