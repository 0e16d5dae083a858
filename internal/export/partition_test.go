package export

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/export/exportsource"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const day = int64(24 * time.Hour)

func TestFolders(t *testing.T) {
	for rowTime, want := range map[int64]string{
		0:             "day=1970-01-01/hour=0/",
		-1:            "day=1969-12-31/hour=23/",
		-day:          "day=1969-12-31/hour=0/",
		day - 1:       "day=1970-01-01/hour=23/",
		math.MinInt64: "day=1677-09-21/hour=0/",
		math.MaxInt64: "day=2262-04-11/hour=23/",
		time.Date(2027, 1, 4, 0, 30, 0, 0, time.FixedZone("", -5*3600)).UnixNano(): "day=2027-01-04/hour=5/",
	} {
		byHour, byDay := ByHour.folder(ByHour.periodOf(rowTime)), ByDay.folder(ByDay.periodOf(rowTime))
		if byHour != want || byDay+want[len(byDay):] != want || !anyFolder.MatchString(byHour) || !anyFolder.MatchString(byDay) {
			t.Errorf("time %d is in %q and %q, want %q", rowTime, byHour, byDay, want)
		}
	}
}

func byDay(fileBytes int64) Options {
	return Options{Format: NDJSON, Part: 1, Parts: 1, PartitionBy: ByDay, FileBytes: fileBytes}
}

// streamByStream returns the rows of streams that each span all days.
func streamByStream(streams, days int) (rows []exportsource.Row) {
	for i := range streams * days {
		rows = append(rows, exportsource.Row{Stream: fmt.Sprint("s", i/days), Pos: segment.Pos{Epoch: 1, Seq: segment.Seq(i + 1)}, Time: int64(i%days) * day})
	}
	return rows
}

func TestAScanByStreamWritesOneFilePerDay(t *testing.T) {
	const streams, days = 100, 40
	to, err := openBucket(newMemory())
	wantErr(t, err, nil)
	t.Setenv("TMPDIR", t.TempDir())
	s := &site{T: t, to: to, by: ByDay}
	source := &scripted{rows: streamByStream(streams, days)}
	source.done = func() {
		if names, err := os.ReadDir(to.spillDir()); err != nil || len(names) > 0 {
			t.Errorf("a kill would leave %v (%v)", names, err)
		}
	}
	report, err := Run(t.Context(), source, to, byDay(8<<10)) // all rows take 20 times that
	wantErr(t, err, nil)
	if len(report.Files) != days || report.TotalFiles != days || report.Rows != streams*days {
		t.Errorf("wrote %d rows in %d files, want %d in %d", report.Rows, len(report.Files), streams*days, days)
	}
	s.wantExactly(streams * days / s.scaled(1))
}

func TestOneLargeDayIsDividedIntoFiles(t *testing.T) {
	to, err := openBucket(newMemory())
	wantErr(t, err, nil)
	report, err := Run(t.Context(), &scripted{rows: streamByStream(6, 1)}, to, byDay(2*exportsource.FixedBytes))
	wantErr(t, err, nil)
	if len(report.Files) != 3 {
		t.Errorf("wrote %q, want three files", report.Files)
	}
}

func TestSpillNoticesCorruption(t *testing.T) {
	s, q := &spill{dir: t.TempDir()}, &spillQueue{}
	defer s.close()
	for range 2 {
		wantErr(t, s.add(q, &exportsource.Row{Stream: "s", Payload: []byte("the row")}), nil)
	}
	wantErr(t, s.seal(), nil)
	_, err := s.file.WriteAt([]byte("!"), s.size-1)
	wantErr(t, err, nil)
	wantErr(t, s.replay(q, func(*exportsource.Row) error { return nil }), errBadSpill)
}

// refusingFolder refuses to complete the uploads of one folder.
type refusingFolder struct {
	objstore.Driver
	folder string
}

func (d *refusingFolder) Complete(ctx context.Context, key, id string, parts []objstore.Part, o objstore.PutOptions) (objstore.Info, error) {
	if d.folder != "" && strings.HasPrefix(key, d.folder) {
		return objstore.Info{}, &objstore.Error{Op: string(objstore.OpComplete), Key: key, Kind: objstore.ErrInvalid, Err: errors.New(refusalText)}
	}
	return d.Driver.Complete(ctx, key, id, parts, o)
}

func TestOnlyTheLostFileOfACommitIsWrittenAgain(t *testing.T) {
	for step, reached := 1, true; reached; step++ {
		driver := &refusingFolder{Driver: newMemory()}
		to, err := openBucket(driver)
		wantErr(t, err, nil)
		s := &site{T: t, to: to, by: ByDay}
		for _, driver.folder = range []string{"day=1970-01-01/", "day=1969-12-31/"} { // the second loss interrupts the repair
			s.export(5, errPartsLost)
		}
		driver.folder = ""
		reached = s.killAt(step)
		report := s.export(6, nil)
		s.wantExactly(6)
		if files := s.dataFiles(); report.TotalFiles != int64(len(files)) || report.TotalRows != int64(s.scaled(6)) {
			t.Errorf("%+v does not describe %q", report, files)
		}
		s.export(7, nil)
		if stored := string(s.content(checkpointName)); strings.Contains(stored, "partial") {
			t.Errorf("the checkpoint keeps a repaired commit: %s", stored)
		}
	}
}

func TestFindingsNameFilesInTheirFolders(t *testing.T) {
	onEachKind(t, func(t *testing.T, newSite func() *site) {
		s, o := newSite(), byDay(1<<20)
		for _, rows := range [][]exportsource.Row{
			{{Stream: "a"}, {Stream: "a", Time: 3 * day}, {Stream: "b", Time: day}, {Stream: "b", Time: 2 * day}, {Stream: "c", Time: 2 * day}},
			{{Stream: "c", Time: day}, {Stream: "a"}},
		} {
			_, err := Run(t.Context(), &scripted{rows: rows}, s.to, o)
			wantErr(t, err, nil)
		}
		check := func(stream string, want ...string) {
			t.Helper()
			o.SkipExpired = true
			report, err := Run(t.Context(), &scripted{stale: []exportsource.Stale{{Cause: exportsource.Purged, Streams: []string{stream}}}}, s.to, o)
			wantErr(t, err, nil)
			var got []string
			for _, stale := range report.Stale {
				got = append(got, stale.Files...)
			}
			if !slices.Equal(got, want) {
				t.Errorf("a purge of %q names %q, want %q", stream, got, want)
			}
		}
		name := func(date string, number int) string {
			return fmt.Sprintf("day=%s/part-0001-of-0001-%08d.ndjson", date, number)
		}
		check("a", name("1970-01-01", 1), name("1970-01-04", 2), name("1970-01-01", 6))
		check("c", name("1970-01-03", 4), name("1970-01-02", 5))
		check("d")
		s.remove(stateDir + "part-0001-of-0001-00000005.streams")
		check("b", name("1970-01-02", 3), name("1970-01-03", 4), name("*", 5), name("*", 6))
	})
}

func TestDestinationKeepsItsLayout(t *testing.T) {
	to, err := openBucket(newMemory())
	wantErr(t, err, nil)
	s := &site{T: t, to: to, by: ByDay}
	s.export(1, nil)
	for _, change := range []func(*Options){
		func(o *Options) { o.PartitionBy = "" },
		func(o *Options) { o.PartitionBy = ByHour },
		func(o *Options) { o.Columns = nil },
		func(o *Options) { o.Columns[0].Type = StringColumn },
		func(o *Options) { o.Columns, o.Decode = nil, DecodeOTLP },
	} {
		o := s.options()
		change(&o)
		_, err := Run(t.Context(), &counter{rows: 9}, to, o)
		wantErr(t, err, ErrWrongDestination)
		if text := err.Error(); !strings.Contains(text, `--column "n:int64"`) || !strings.Contains(text, "--partition-by day") {
			t.Errorf("the refusal does not name the flags to use: %v", err)
		}
	}
	s.wantExactly(1)
}

func TestFilesInFoldersRevealDeletedRecords(t *testing.T) {
	onEachKind(t, func(t *testing.T, newSite func() *site) {
		s := newSite()
		s.by = ByHour
		s.export(1, nil)
		for _, name := range []string{bindingName, checkpointName, stateDir + "part-0001-of-0001.started"} {
			s.remove(name)
		}
		s.export(2, ErrDamaged)
	})
}
