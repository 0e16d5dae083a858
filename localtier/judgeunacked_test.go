package localtier

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/logtest"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/internal/recovery/catalogfailover"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier/internal/ackrecord"
	"github.com/strandline/strandline/localtier/internal/mirroring"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// setMinimum returns once running writers have applied the level.
func (f *fleet) setMinimum(level acklevel.Level) {
	noError(f.T, acklevel.SetMinimum(f.Context(), f.cat, level))
	time.Sleep(2 * (witnessEvery + pressureLook))
}

// dieUnacknowledged kills a writer that has one more row on its disk.
func (f *fleet) dieUnacknowledged(w *fleetWriter) {
	w.noCatalog.Store(true)
	w.noBucket.Store(true)
	ctx, cancel := context.WithTimeout(f.Context(), time.Second)
	defer cancel()
	if _, err := w.Append(ctx, "s", []segment.Row{{Payload: []byte("row")}}, AckShared); err == nil {
		f.Fatal("the append was acknowledged")
	}
	w.kill()
}

func (f *fleet) promoteDatabase() { f.cat.Restore(f.cat.Snapshot()) }

func TestOnlyUnacknowledgedRowsAreDeleted(t *testing.T) {
	t.Parallel()
	write := func(f *fleet, s *shardLog, name string, b []byte) {
		noError(f.T, os.WriteFile(filepath.Join(s.dir, name), b, 0o600))
	}
	record := func(f *fleet, s *shardLog) *ackrecord.Record {
		r, err := ackrecord.Read(s.fs(), s.dir)
		noError(f.T, err)
		return r
	}
	edit := func(change func(*ackrecord.Record)) func(*fleet, *shardLog) {
		return func(f *fleet, s *shardLog) {
			r := record(f, s)
			change(r)
			noError(f.T, r.Write(s.fs(), s.dir))
		}
	}
	declare := func(f *fleet, _ *fleetWriter) {
		noError(f.T, catalogfailover.Set(f.Context(), f.cat, lostcommits.Lossless))
	}
	promote := func(f *fleet, _ *shardLog) { f.promoteDatabase() }
	localRow := func(f *fleet, a *fleetWriter) {
		f.setMinimum(acklevel.Local)
		a.noBucket.Store(true)
		noError(f.T, a.put(AckLocal))
		// As after quarantine dismiss, only the disk knows of the row.
		noError(f.T, stranded.Resolve(f.Context(), f.cat, a.shard(0).chain, a.shard(0).owner))
	}
	for name, c := range map[string]struct {
		running func(*fleet, *fleetWriter)
		dead    func(*fleet, *shardLog)
		kept    uint64
		held    bool
	}{
		"crash":                {},
		"lossless promotion":   {running: declare, dead: promote, kept: 1, held: true},
		"undeclared promotion": {dead: promote, kept: 1},
		"undeclared promotion long ago": {running: func(f *fleet, _ *fleetWriter) {
			f.promoteDatabase()
			time.Sleep(2 * (witnessEvery + pressureLook))
		}},
		"false declaration": {running: declare, kept: 1, dead: func(f *fleet, _ *shardLog) {
			f.promoteDatabase()
			noError(f.T, lostcommits.Report(f.Context(), f.cat, "another shard lost rows"))
		}},
		"minimum lowered": {running: localRow, kept: 2},
		"minimum set after a local row": {kept: 2, running: func(f *fleet, a *fleetWriter) {
			localRow(f, a)
			f.setMinimum(acklevel.Shared)
		}},
		"the mirror had the row": {kept: 1, dead: func(f *fleet, s *shardLog) {
			write(f, s, mirroring.ReceiptFile, mirroring.Receipt{Next: 3, Session: record(f, s).Server.Session}.Encode())
		}},
		"a copy acknowledged locally": {kept: 1, dead: func(f *fleet, s *shardLog) {
			_, err := f.cat.UpdateState(f.Context(), s.newEnv().Holder().Mark())
			noError(f.T, err)
		}},
		"resumed by an older release": {kept: 1, dead: edit(func(r *ackrecord.Record) { r.Term-- })},
		"another catalog generation":  {kept: 1, dead: edit(func(r *ackrecord.Record) { r.Generation++ })},
		"corrupt record":              {kept: 1, dead: func(f *fleet, s *shardLog) { write(f, s, ackrecord.File, []byte("{")) }},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 1, func(f *fleet) {
				a := f.start("a", static)
				s := a.shard(0)
				f.setMinimum(acklevel.Shared)
				noError(f.T, a.put(AckLocal))
				if c.running != nil {
					c.running(f, a)
				}
				f.dieUnacknowledged(a)
				if c.dead != nil {
					c.dead(f, s)
				}
				f.start("b", stealing).kill()
				a = f.start("a", stealing)
				f.expectRows(1, c.kept, a)
				if c.kept > 0 {
					f.expectReported(a, !c.held)
				}
			})
		})
	}
}

func TestInterruptedDeletionOfUnacknowledgedRowsCompletes(t *testing.T) {
	t.Parallel()
	for _, step := range []Step{StepSetAside, StepJudged} {
		withFleet(t, 1, func(f *fleet) {
			f.setMinimum(acklevel.Shared)
			f.start("a", static).kill()
			f.dieUnacknowledged(f.start("a", static))
			f.start("b", stealing)
			var interrupted atomic.Bool
			a := f.start("a", func(o *Options) {
				o.Cut = func(at Step) error {
					if at == step && !interrupted.Swap(true) {
						return catalog.ErrUnavailable
					}
					return nil
				}
			})
			a.kill()
			if list, err := ListQuarantine(f.Context(), a.dir); len(list) != 1 || !list[0].Provisional {
				f.Fatalf("after %q the quarantine has %+v (%v), want one provisional directory", step, list, err)
			}
			early, _ := awaitingSalvage(osFS(), a.dir, time.Now())
			time.Sleep(provisionalFor)
			if list, err := ListQuarantine(f.Context(), a.dir); len(list) != 1 || list[0].Provisional {
				f.Errorf("long after %q the quarantine has %+v (%v), want one directory to report", step, list, err)
			}
			late, _ := awaitingSalvage(osFS(), a.dir, time.Now())
			if unjudged := step == StepSetAside; early != 0 || (late == 1) != unjudged {
				f.Errorf("after %q the heartbeat counts %d rows, and later %d", step, early, late)
			}
			ctx, cancel := context.WithTimeout(f.Context(), 2*rejudgeEvery)
			defer cancel()
			a.noCatalog.Store(false)
			a.noBucket.Store(false)
			rejudgeLoop(ctx, a.opts)
			if files, err := os.ReadDir(filepath.Join(a.dir, quarantineDir)); err != nil || len(files) > 0 {
				f.Errorf("after %q the quarantine keeps %v (%v)", step, files, err)
			}
			f.expectStranded("")
		})
	}
}

// startMirroring returns a writer with two published rows, under a minimum and with lossless failovers.
func (f *fleet) startMirroring(configure func(*Options)) *fleetWriter {
	noError(f.T, catalogfailover.Set(f.Context(), f.cat, lostcommits.Lossless))
	a := f.start("a", configure)
	f.setMinimum(acklevel.Shared) // so that the record is older than the mirror
	noError(f.T, a.opts.mirror.Enable(f.Context()))
	f.setMinimum(acklevel.Mirrored)
	noError(f.T, a.put(AckShared))
	noError(f.T, a.put(AckMirrored))
	noError(f.T, a.Flush(f.Context()))
	return a
}

func TestMirroredRowsAreKeptIfTheDatabaseMayHaveLostThem(t *testing.T) {
	t.Parallel()
	receipts := map[string]func(path string, old []byte) error{
		"intact":  func(string, []byte) error { return nil },
		"missing": func(path string, _ []byte) error { return os.Remove(path) },
		"corrupt": func(path string, old []byte) error { return os.WriteFile(path, old[1:], 0o600) },
		"old":     func(path string, old []byte) error { return os.WriteFile(path, old, 0o600) },
	}
	for receipt, damage := range receipts {
		for _, database := range []string{"keeps running", "fails over", "loses the row", "accepts the loss"} {
			t.Run(receipt+"/"+database, func(t *testing.T) {
				withFleet(t, 1, func(f *fleet) {
					a := f.startMirroring(static)
					s, before := a.shard(0), f.cat.Snapshot()
					path := filepath.Join(s.dir, mirroring.ReceiptFile)
					old, err := os.ReadFile(path)
					noError(f.T, err)
					noError(f.T, a.put(AckMirrored))
					f.dieUnacknowledged(a)
					noError(f.T, damage(path, old))
					var published, kept uint64 = 3, 0
					switch database {
					case "fails over":
						f.promoteDatabase()
						kept = 1
					case "loses the row":
						f.cat.Restore(before)
						published, kept = 2, 2
					case "accepts the loss":
						loss := mirror.Unrecoverable{Spans: []mirror.LostSpan{{Epoch: 1, First: 3, Last: 3}}}
						noError(f.T, loss.Accept(f.Context(), f.cat))
						published, kept = 2, 2
					}
					f.start("b", stealing).kill()
					f.expectRows(published, kept, f.start("a", stealing))
				})
			})
		}
	}
}

// receiptFS fails the writes of receipts once broken is set.
type receiptFS struct {
	wal.FS
	broken atomic.Bool
}

func (r *receiptFS) Create(path string) (wal.File, error) {
	file, err := r.FS.Create(path)
	if err != nil || filepath.Base(path) != mirroring.ReceiptFile {
		return file, err
	}
	return breakableFile{file, &r.broken}, nil
}

type breakableFile struct {
	wal.File
	broken *atomic.Bool
}

func (f breakableFile) WriteAt(b []byte, at int64) (int, error) {
	if f.broken.Load() {
		return 0, syscall.EIO
	}
	return f.File.WriteAt(b, at)
}

func TestRowWithoutAReceiptWaitsForTheBucket(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		var disk receiptFS
		a := f.startMirroring(func(o *Options) {
			static(o)
			disk.FS = o.fs()
			o.Config.WAL.FS = &disk
		})
		disk.broken.Store(true)
		noError(f.T, a.put(AckMirrored))
		if next := a.shard(0).ChainRow().NextSeq; next != 4 {
			f.Errorf("row 3 was acknowledged while the bucket ended before %d", next)
		}
	})
}

func TestPartialAppendWithdrawsTheAckRecordOnlyWithoutAMinimum(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		s := f.start("a", static).shard(0)
		for _, level := range []acklevel.Level{acklevel.Shared, acklevel.Local} {
			f.setMinimum(level)
			frames := [][]segment.Row{{{Time: 1}}, {{Time: 2}}}
			queued, err := s.appends.enqueue(f.Context(), &request{stream: "s"}, frames[:1], 100)
			noError(f.T, err)
			if err := s.durability.partly(f.Context(), frames, queued, ErrBackpressure); !errors.Is(err, ErrPartial) {
				f.Fatalf("minimum %q: %v, want a partial append", level, err)
			}
			r, err := ackrecord.Read(s.fs(), s.dir)
			noError(f.T, err)
			recorded, published := r != nil && r.From <= queued.first, s.ChainRow().NextSeq > queued.first
			if want := level == acklevel.Shared; recorded != want || published != want {
				f.Errorf("minimum %q: record kept %t, row published %t", level, recorded, published)
			}
		}
	})
}

func TestReshardLogsAQuarantineOnlyForRowsThatItKeeps(t *testing.T) {
	t.Parallel()
	for level, kept := range map[acklevel.Level]bool{acklevel.Shared: false, acklevel.Local: true} {
		withFleet(t, 1, func(f *fleet) {
			f.setMinimum(level)
			var log logtest.Journal
			a := f.start("a", static, loggingTo(&log))
			f.dieUnacknowledged(a)
			a.noCatalog.Store(false)
			a.noBucket.Store(false)
			o := a.opts
			o.Steal = true
			_, err := CloseChain(f.Context(), o, 0)
			noError(f.T, err)
			o.Topology.Epoch++
			reconcileEnded(f.Context(), o)
			if text := log.String(); strings.Contains(text, "quarantined") != kept || strings.Contains(text, "never acknowledged") == kept {
				f.Errorf("minimum %q: %s", level, text)
			}
		})
	}
}
