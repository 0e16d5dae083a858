//go:build unix

package localtier

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog/postgres"
	"github.com/strandline/strandline/internal/harness/pgserver"
)

// standbySite is a writer on PostgreSQL with a synchronous standby. Autovacuum is off.
type standbySite struct {
	*slowBucket
	primary, standby *pgserver.Server
}

func withDatabaseStandby(t *testing.T, shards uint32, cfg Config, test func(*standbySite)) {
	if testing.Short() {
		t.Skip("needs PostgreSQL")
	}
	t.Parallel()
	s := &standbySite{primary: pgserver.Start(t, pgserver.Options{NoSync: true, Settings: map[string]string{"autovacuum": "off"}})}
	s.standby = s.primary.Standby(t, true)
	cat, err := postgres.Open(t.Context(), postgres.Options{DSN: s.primary.DSN()})
	noError(t, err)
	defer func() { noError(t, cat.Close()) }()
	runSlowBucket(t, cat, shards, cfg, func(_ *testing.T, b *slowBucket) {
		s.slowBucket = b
		b.enableMirror()
		test(s)
	})
}

// watch returns the WAL that the primary writes during load, and the standby's greatest lag.
func (s *standbySite) watch(load func()) (written, lag int64) {
	before, _, err := s.primary.Replication(s.t.Context())
	noError(s.t, err)
	var done atomic.Bool
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() {
		defer done.Store(true)
		load()
	})
	for last := false; !last; time.Sleep(100 * time.Millisecond) {
		last = done.Load()
		now, behind, err := s.primary.Replication(s.t.Context())
		noError(s.t, err)
		written, lag = now-before, max(lag, behind)
	}
	return written, lag
}

func TestASlowStandbyBoundsWALAndLag(t *testing.T) {
	const link, appendBytes, clients, each = 2 << 20, 256 << 10, 12, 8
	withDatabaseStandby(t, 3, Config{MirrorRate: 128 << 20}, func(s *standbySite) {
		s.standby.Throttle(t, link)
		backfill := func(appends int) {
			var wg sync.WaitGroup
			for i := range clients {
				wg.Go(func() {
					for range appends {
						s.appendMirrored(s.streams[i%2], incompressible(appendBytes))
					}
				})
			}
			wg.Wait()
		}
		first, firstLag := s.watch(func() { backfill(3) }) // until the database has been measured
		written, lag := s.watch(func() { backfill(each) })
		const offered = clients * each * appendBytes
		t.Logf("%d bytes of WAL and a lag of %d at first, then %d and %d for %d bytes of rows", first, firstLag, written, lag, offered)
		if written > offered/4 || lag > link || firstLag > 2*clients*appendBytes {
			t.Error("the standby's rate did not limit the mirror")
		}
		before := s.writer.Status()[2].MirrorAcks
		if s.append(s.streams[2], 10, AckMirrored); s.writer.Status()[2].MirrorAcks != before+1 {
			t.Error("a quiet shard waited for the bucket")
		}
	})
}

func TestTheMirrorTableStaysNearMirrorMax(t *testing.T) {
	const most, appendBytes, appends = 16 << 20, 512 << 10, 128
	withDatabaseStandby(t, 1, Config{MirrorRate: 128 << 20, MirrorMax: most}, func(s *standbySite) {
		payload := incompressible(appendBytes)
		written, lag := s.watch(func() {
			for acks := int64(0); acks < appends && !t.Failed(); acks, _, _ = s.mirrorCounts() {
				s.appendMirrored(s.streams[0], payload)
			}
		})
		status, err := s.writer.opts.mirror.Status(t.Context())
		noError(t, err)
		acks, _, _ := s.mirrorCounts()
		t.Logf("%d appends were mirrored, with %d bytes of WAL, a lag of %d and a table of %d", acks, written, lag, status.TableBytes)
		if status.TableBytes > 3*most || written > appends*appendBytes*3/2 {
			t.Error("the table or the WAL is too large")
		}
	})
}
