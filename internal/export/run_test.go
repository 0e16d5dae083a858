package export

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/export/exportsource"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/fsstore"
)

const checkpointName = stateDir + "part-0001-of-0001.checkpoint"

func TestKillAtEveryStep(t *testing.T) {
	effort.Sweep(t)
	t.Parallel()
	sweep := func(_ *testing.T, newSite func() *site) {
		for step, reached := 1, true; reached; step++ {
			s := newSite()
			reached = s.killAt(step)
			s.killAt(1 + step%5) // the recovery is killed too
			s.export(5, nil)
			s.wantExactly(5)
		}
	}
	onEachLayout(t, sweep)
	asTable(t, "table in a directory", inDirectory, sweep)
	asTable(t, "logs in a bucket", func(t *testing.T) *site {
		s := inBucket(t)
		s.decode = DecodeOTLP
		return s
	}, sweep)
}

func TestKilledPartsShareTheirFolders(t *testing.T) {
	for step, reached := 1, true; reached; step++ {
		first := inBucket(t)
		first.by, first.part = ByDay, 1
		second := &site{T: t, to: first.to, by: ByDay, part: 2}
		reached = first.killAt(step)
		second.killAt(step)
		first.export(5, nil)
		second.export(5, nil)
		first.wantExactly(5)
	}
}

func TestEveryRequestFails(t *testing.T) {
	effort.Long(t)
	t.Run("plain", func(t *testing.T) { failEveryRequest(t, "") })
	t.Run("table", func(t *testing.T) { failEveryRequest(t, ByDay) })
}

func failEveryRequest(t *testing.T, by Partitioning) {
	forms := []faultstore.Form{faultstore.FormNotApplied, faultstore.FormAnswerLost, faultstore.FormCrash, faultstore.FormCrashAfter}
	faultstore.Sweep(t, faultstore.SweepOptions{Forms: forms}, func(t *testing.T, f *faultstore.Injector) {
		synctest.Test(t, func(t *testing.T) {
			to, err := openBucket(f.Wrap(newMemory()))
			wantErr(t, err, nil)
			to.partBytes = 200
			s := &site{T: t, to: to, by: by}
			_, err = Run(t.Context(), s.source(3), to, s.options())
			if !f.Hit() {
				wantErr(t, err, nil)
			}
			f.Heal()
			if err == nil {
				s.wantExactly(3)
			}
			s.export(5, nil)
			s.wantExactly(5)
		})
	})
}

func TestSecondProcessAtEveryStep(t *testing.T) {
	onEachLayout(t, func(t *testing.T, newSite func() *site) {
		for step, reached := 1, true; reached; step++ {
			s := newSite()
			var first, second error
			reached, first = s.exportWith(step, func() error {
				o := s.options()
				o.FileBytes = 1 // its files differ from the first one's
				_, second = Run(t.Context(), s.source(4), s.to, o)
				return nil
			})
			if first != nil {
				wantErr(t, first, ErrBusy)
				wantErr(t, second, nil)
			} else if second != nil {
				wantErr(t, second, ErrBusy)
			}
			s.wantExactly(4)
		}
	})
}

func TestFilesDisappearAfterAKill(t *testing.T) {
	effort.Long(t)
	onEachLayout(t, func(t *testing.T, newSite func() *site) {
		for answer, remove := range map[MissingFile]func(*site){FileMoved: (*site).moveFiles, FileLost: func(s *site) { s.discardStaged() }} {
			refusals := 0
			for step, reached := 1, true; reached; step++ {
				s := newSite()
				o := s.options()
				reached = s.killAt(step)
				remove(s)
				_, err := Run(t.Context(), s.source(5), s.to, o)
				if errors.Is(err, ErrMissingFile) {
					refusals++
					o.MissingFile = answer
					_, err = Run(t.Context(), s.source(5), s.to, o)
				}
				wantErr(t, err, nil)
				s.wantExactly(5)
			}
			// A file is staged during two steps, and published but not confirmed during four.
			// Files of one commit share those steps, in any order.
			want, together := map[MissingFile]int{FileMoved: 2 * 4, FileLost: 2 * 2}[answer], newSite().by != ""
			if refusals < want || refusals > want && !together {
				t.Errorf("%s: %d refusals for two files, want %d", answer, refusals, want)
			}
		}
	})
}

func TestDamagedRecordsStopTheExport(t *testing.T) {
	onEachLayout(t, func(t *testing.T, newSite func() *site) {
		other := newSite()
		other.export(4, nil)
		for name, damage := range map[string]func(s *site, older []byte){
			"no checkpoint":          func(s *site, _ []byte) { s.remove(checkpointName) },
			"no checkpoint or files": func(s *site, _ []byte) { s.remove(checkpointName); s.moveFiles() },
			"no binding or files":    func(s *site, _ []byte) { s.remove(bindingName); s.moveFiles() },
			"empty":                  func(s *site, _ []byte) { s.replace(checkpointName, nil) },
			"older":                  func(s *site, older []byte) { s.replace(checkpointName, older) },
			"foreign":                func(s *site, _ []byte) { s.replace(checkpointName, other.content(checkpointName)) },
			"edited": func(s *site, older []byte) {
				s.replace(checkpointName, bytes.Replace(older, []byte(`"files":`), []byte(`"files":1`), 1))
			},
		} {
			t.Log(name)
			s := newSite()
			s.export(2, nil)
			older := s.content(checkpointName)
			s.export(4, nil)
			damage(s, older)
			s.export(6, ErrDamaged)
			s.wantExactly(4)
		}
	})
}

func TestDestinationKeepsItsSettings(t *testing.T) {
	onEachKind(t, func(t *testing.T, newSite func() *site) {
		s, first, source := newSite(), twoRowsPerFile(), &counter{rows: 1}
		first.Since, first.SinceText = time.Unix(100, 1), "1h"
		runWith := func(change func(*Options)) error {
			o := first
			change(&o)
			_, err := Run(t.Context(), source, s.to, o)
			return err
		}
		for _, change := range []func(*Options){
			func(*Options) {},
			func(o *Options) { o.Since = time.Unix(200, 0) },
			func(o *Options) { o.SinceText = "the same moment" },
			func(o *Options) { o.Until = time.Unix(300, 0) },
		} {
			wantErr(t, runWith(change), nil)
			if !source.query.Since.Equal(first.Since) {
				t.Errorf("read since %v, want the first run's %v", source.query.Since, first.Since)
			}
		}
		for named, change := range map[string]func(*Options){
			"deployment":             func(o *Options) { o.Deployment[0]++ },
			"--prefix":               func(o *Options) { o.Prefix = "other" },
			`--prefix ""`:            func(o *Options) { o.Topic = "other" },
			"--format":               func(o *Options) { o.Format = Parquet },
			"--part":                 func(o *Options) { o.Parts = 2 },
			`limited to "a/", "b/"`:  func(o *Options) { o.LimitedTo = []string{"a/", "b/"} },
			"without --partition-by": func(o *Options) { o.PartitionBy = ByDay },
			"without --decode":       func(o *Options) { o.Decode = DecodeOTLP },
			"--since":                func(o *Options) { o.Since, o.SinceText = time.Time{}, "" },
		} {
			err := runWith(change)
			if !errors.Is(err, ErrWrongDestination) || !strings.Contains(err.Error(), named) {
				t.Errorf("got %v, want a refusal that names %s", err, named)
			}
		}
		s.wantExactly(1)
	})
}

func TestExpiredRowsNeedConsent(t *testing.T) {
	onEachKind(t, func(t *testing.T, newSite func() *site) {
		s, o, warnings := newSite(), twoRowsPerFile(), 0
		o.Warn = func(string) { warnings++ }
		source := &counter{rows: 2, losses: []exportsource.Loss{{Stream: "s", Certainty: exportsource.Certain}}}
		_, err := Run(t.Context(), source, s.to, o)
		wantErr(t, err, ErrRowsLost)
		s.wantExactly(0)
		o.SkipExpired = true
		report, err := Run(t.Context(), source, s.to, o)
		wantErr(t, err, nil)
		s.wantExactly(2)
		if len(report.Expired) != 1 || warnings != 2 {
			t.Errorf("%d losses and %d warnings, want 1 and 2", len(report.Expired), warnings)
		}
	})
}

func TestReportListsNoLossesAsAnEmptyList(t *testing.T) {
	onEachKind(t, func(t *testing.T, newSite func() *site) {
		report, err := json.Marshal(newSite().export(1, nil))
		wantErr(t, err, nil)
		if !strings.Contains(string(report), `"expired":[]`) {
			t.Errorf("the report lacks an empty list of losses: %s", report)
		}
	})
}

func TestIdleRunNeitherListsNorWrites(t *testing.T) {
	var ops []objstore.Op
	to, err := openBucket(faultstore.Wrap(newMemory(), func(c faultstore.Call) faultstore.Fault {
		ops = append(ops, c.Op)
		return faultstore.Fault{}
	}))
	wantErr(t, err, nil)
	to.partBytes = 200
	s := &site{T: t, to: to}
	s.export(40, nil)
	ops = nil
	report := s.export(40, nil)
	if len(ops) > 6 || slices.Contains(ops, objstore.OpList) || slices.ContainsFunc(ops, objstore.Op.Mutation) {
		t.Errorf("an idle run sent %v", ops)
	}
	if len(report.Files) != 0 || report.TotalFiles != 20 || report.TotalRows != 40 {
		t.Errorf("an idle run reported %+v", report)
	}
}

func TestDirectoryInsideABucketIsRefused(t *testing.T) {
	for _, key := range ownerKeys() {
		root, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
		driver, err := fsstore.Open(root, fsstore.Options{Create: true})
		wantErr(t, err, nil)
		_, err = driver.Put(t.Context(), key, strings.NewReader("x"), 1, objstore.PutOptions{})
		wantErr(t, errors.Join(err, driver.Close(), os.Mkdir(root+"/inner", 0o700), os.Symlink(root+"/inner", link)), nil)
		for _, to := range []string{root, "file://" + root + "/a/b", link + "/out"} {
			_, err := Open(t.Context(), to, nil)
			wantErr(t, err, ErrWrongDestination)
		}
	}
}

func TestNewExportInsideAnotherIsRefused(t *testing.T) {
	root, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
	for _, dir := range []string{root + "/earlier", root} {
		to, err := Open(t.Context(), dir, nil)
		wantErr(t, err, nil)
		(&site{T: t, to: to, by: ByDay}).export(1, nil)
	}
	wantErr(t, os.Symlink(root+"/day=1970-01-01", link), nil)
	for _, to := range []string{root + "/sub", "file://" + root + "/sub/b", root + "/day=1970-01-01", root + "/" + stateDir, link} {
		_, err := Open(t.Context(), to, nil)
		wantErr(t, err, ErrWrongDestination)
	}
	_, err := os.Stat(root + "/sub")
	wantErr(t, err, os.ErrNotExist)
	for _, to := range []string{root, root + "/earlier"} {
		_, err := Open(t.Context(), to, nil)
		wantErr(t, err, nil)
	}
}
