package localtier

import (
	"errors"
	"math"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func exclusive(o *Options) { o.Exclusive, o.Address = true, "" }

// refuseExclusive expects that an exclusive writer on a new disk fails to open.
func (f *fleet) refuseExclusive(want error, config Config) (message string) {
	f.Helper()
	_, err := Open(f.Context(), Options{
		Auto: true, Exclusive: true, Dir: filepath.Join(f.TempDir(), "writer"), Topology: f.top, Catalog: f.cat, Config: config,
		Classes: objstore.Classes{string(segment.ClassStandard): {newStore(f.T, f.mem)}},
	})
	if !errors.Is(err, want) {
		f.Fatalf("Open returned %v, want %v", err, want)
	}
	return err.Error()
}

func TestExclusiveWriterReplacesACrashedOne(t *testing.T) {
	withFleet(t, 4, func(f *fleet) {
		a := f.start("a", exclusive)
		noError(f.T, a.put(AckShared))
		a.kill()
		crashed := time.Now()
		b := f.start("b", exclusive)
		if waited := time.Since(crashed); waited < assign.DeadAfter || waited > 12*time.Second {
			f.Errorf("the takeover took %v of virtual time", waited)
		}
		noError(f.T, b.put(AckShared))
		f.after(0, "[4]", b)
		f.expectRows(2, 0, b)
	})
}

func TestExclusiveWriterStartsWithoutAWait(t *testing.T) {
	crash := func(_ *fleet, w *fleetWriter) { w.kill() }
	stop := func(f *fleet, w *fleetWriter) { noError(f.T, w.Close(f.Context())) }
	for name, c := range map[string]struct {
		first func(*Options)
		end   func(*fleet, *fleetWriter)
		dir   string
	}{
		"after a crash":                 {exclusive, crash, "a"},
		"after a stop":                  {exclusive, stop, "a"},
		"after a stop, on a new disk":   {exclusive, stop, "b"},
		"after a static writer's crash": {static, crash, "a"},
		"after a static writer's stop":  {static, stop, "a"},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 4, func(f *fleet) {
				a := f.start("a", c.first)
				noError(f.T, a.put(AckLocal))
				c.end(f, a)
				ended := time.Now()
				b := f.start(c.dir, exclusive)
				if waited := time.Since(ended); waited > assign.QuickHeartbeat {
					f.Errorf("the start took %v of virtual time", waited)
				}
				noError(f.T, b.put(AckLocal))
				f.expectRows(2, 0, b)
			})
		})
	}
}

func TestExclusiveWriterLeavesARunningOwnerAlone(t *testing.T) {
	for name, kind := range map[string]func(*Options){"exclusive": exclusive, "static": static, "automatic": func(*Options) {}} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 4, func(f *fleet) {
				a := f.start("a", kind)
				message := f.refuseExclusive(ErrHeld, Config{MinFreeDisk: -1})
				if isServer := name != "exclusive"; strings.Contains(message, "strandline/client") != isServer {
					f.Errorf("the refusal must name the client package exactly if the owner is a server: %s", message)
				}
				f.after(time.Minute, "[4]", a)
				if term := a.Term(0); term != 1 {
					f.Errorf("shard 0 is in term %d", term)
				}
			})
		})
	}
}

func TestExclusiveWriterTakesAllShardsOrNone(t *testing.T) {
	withFleet(t, 4, func(f *fleet) {
		a := f.start("a", exclusive)
		noError(f.T, a.put(AckLocal)) // the lease now protects one shard
		a.kill()
		time.Sleep(2 * assign.DeadAfter)
		f.refuseExclusive(ErrHeld, Config{MinFreeDisk: -1})
		chains, err := f.cat.Chains(f.Context())
		noError(f.T, err)
		for i := range chains {
			if chains[i].Term != 1 {
				f.Errorf("shard %d was taken", chains[i].Shard)
			}
		}
		time.Sleep(fleetLease)
		f.after(0, "[4]", f.start("b", exclusive))
	})
}

func TestServerAlongsideAnExclusiveWriterIsAStandby(t *testing.T) {
	withFleet(t, 4, func(f *fleet) {
		a, server := f.start("a", exclusive), f.start("server")
		f.after(time.Minute, "[0]", server)
		noError(f.T, a.Close(f.Context()))
		f.after(assign.DeadAfter/2, "[0]", server)
		a = f.start("a", exclusive)
		f.after(time.Minute, "[0]", server)

		a.noCatalog.Store(true)
		f.after(2*assign.DeadAfter, "[4]", server)
		a.noCatalog.Store(false)
		f.after(time.Minute, "[0]", a)
		if err := a.put(AckShared); !errors.Is(err, ErrNotOwner) {
			f.Errorf("an append to the replaced writer returned %v", err)
		}
	})
}

func TestOnlyWriterWithAFullDisk(t *testing.T) {
	full := func(o *Options) { o.Config.MinFreeDisk = math.MaxInt64 }
	withFleet(t, 2, func(f *fleet) {
		a := f.start("a", full)
		if err := a.put(AckShared); !errors.Is(err, ErrDiskFull) {
			f.Errorf("the append returned %v, want ErrDiskFull", err)
		}
		a.kill()
		f.refuseExclusive(ErrDiskFull, Config{MinFreeDisk: math.MaxInt64})
	})
}
