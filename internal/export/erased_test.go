package export

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/parquet-go/parquet-go"

	"github.com/strandline/strandline/internal/export/exportsource"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

func erased(stream string, epoch segment.Epoch, seqs ...segment.Seq) exportsource.Removal {
	var b erasure.SeqsBuilder
	for _, seq := range seqs {
		b.Add(seq)
	}
	return exportsource.Removal{Stream: forgotten.HashOf(stream), Tag: erasure.TagOf(stream), Chain: segment.Chain{Epoch: epoch}, Seqs: b.Seqs()}
}

func purged(stream string, before segment.Seq) exportsource.Removal {
	return exportsource.Removal{Stream: forgotten.HashOf(stream), Before: segment.Pos{Epoch: 1, Seq: before}}
}

// erasing reports each removal until the cursor has passed it, as a real source does.
type erasing struct {
	*counter
	removals []exportsource.Removal
	stale    []exportsource.Stale
}

func (s *erasing) Read(ctx context.Context, q exportsource.Query, c *exportsource.Cursor, h exportsource.Handler) (exportsource.Result, error) {
	if news := s.removals[min(int(c.Restored), len(s.removals)):]; len(news) > 0 {
		if err := h.Removed(news); err != nil {
			return exportsource.Result{}, err
		}
	}
	if err := h.Stale(s.stale); err != nil {
		return exportsource.Result{}, err
	}
	c.Restored = segment.Epoch(len(s.removals))
	return s.counter.Read(ctx, q, c, h)
}

// cleaning is a site that has exported twelve rows.
type cleaning struct {
	*site
	from   *erasing
	o      Options
	before map[segment.Seq]string
}

func newCleaning(s *site, format Format) *cleaning {
	c := &cleaning{site: s, from: &erasing{counter: s.source(0)}, o: s.options()}
	c.o.Format, c.o.FileBytes = format, 0
	for _, rows := range []int{6, 12} {
		c.from.rows = rows
		c.run(s.to, false, nil)
	}
	c.before = c.allRows()
	return c
}

func (c *cleaning) try(to Destination, remove bool) (Report, error) {
	o := c.o
	o.RemoveErased = remove
	return Run(c.Context(), c.from, to, o)
}

func (c *cleaning) run(to Destination, remove bool, want error) Report {
	c.Helper()
	report, err := c.try(to, remove)
	wantErr(c.T, err, want)
	return report
}

// files has the text of each row in each data file.
func (c *cleaning) files() map[string]map[segment.Seq]string {
	var names []string
	_, err := c.to.find(c.Context(), func(name string) bool {
		if strings.HasSuffix(name, "."+string(c.o.Format)) {
			names = append(names, name)
		}
		return false
	})
	wantErr(c.T, err, nil)
	files := map[string]map[segment.Seq]string{}
	for _, name := range names {
		files[name] = map[segment.Seq]string{}
		for _, row := range rowTexts(c.T, c.o.Format, c.content(name)) {
			at := strings.Index(row, "0000000001-")
			pos, _ := parsePosition([]byte(row[at:][:len(zeroPosition)]))
			files[name][pos.Seq] = name + row
		}
	}
	return files
}

func rowTexts(t *testing.T, format Format, data []byte) (texts []string) {
	if format == NDJSON {
		return slices.Collect(strings.Lines(string(data)))
	}
	for _, row := range parquetRows(t, data) {
		texts = append(texts, fmt.Sprintf("%+v", row))
	}
	return texts
}

func (c *cleaning) allRows() map[segment.Seq]string {
	all := map[segment.Seq]string{}
	for _, rows := range c.files() {
		maps.Copy(all, rows)
	}
	return all
}

// holders returns the files that have any of some rows.
func (c *cleaning) holders(seqs ...segment.Seq) (names []string) {
	for name, rows := range c.files() {
		if slices.ContainsFunc(seqs, func(seq segment.Seq) bool { return rows[seq] != "" }) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// wantOthersUnchanged fails unless all but some rows are as before, and in the same file.
func (c *cleaning) wantOthersUnchanged(removed ...segment.Seq) {
	c.Helper()
	now := c.allRows()
	for seq, row := range c.before {
		if now[seq] != row && (now[seq] != "" || !slices.Contains(removed, seq)) {
			c.Fatalf("row %d is %q, want %q", seq, now[seq], row)
		}
	}
}

func (c *cleaning) wantClean(removed ...segment.Seq) {
	c.Helper()
	c.wantOthersUnchanged(removed...)
	c.o.Warn = func(message string) { c.Errorf("a clean export warns: %s", message) }
	report := c.run(c.to, false, nil)
	c.o.Warn = nil
	if left := c.holders(removed...); len(left) > 0 || len(report.Stale) > 0 {
		c.Fatalf("%q still hold removed rows, and the findings are %+v", left, report.Stale)
	}
	if rows, files := len(c.allRows()), len(c.files()); report.TotalRows != int64(rows) || report.TotalFiles != int64(files) {
		c.Fatalf("the totals are %d rows and %d files, want %d and %d", report.TotalRows, report.TotalFiles, rows, files)
	}
	if ids, err := c.to.stagedIDs(c.Context(), slices.Collect(maps.Keys(c.files()))); err != nil || len(ids) > 0 {
		c.Fatalf("staged copies are left: %v, %v", ids, err)
	}
}

func namedFiles(report Report, certainty exportsource.Certainty) (names []string) {
	for _, finding := range report.Stale {
		if finding.Certainty == certainty {
			names = append(names, finding.Files...)
		}
	}
	slices.Sort(names)
	return names
}

func (c *cleaning) wantNamed(certainty exportsource.Certainty, want []string) {
	c.Helper()
	if got := namedFiles(c.run(c.to, false, ErrErased), certainty); !slices.Equal(got, want) {
		c.Fatalf("the run named %q as %s, want %q", got, certainty, want)
	}
}

// onEachFile runs a test with both formats, in each layout.
func onEachFile(t *testing.T, test func(t *testing.T, start func() *cleaning)) {
	for _, format := range []Format{Parquet, NDJSON} {
		inFormat := func(t *testing.T, newSite func() *site) {
			test(t, func() *cleaning { return newCleaning(newSite(), format) })
		}
		t.Run(string(format), func(t *testing.T) {
			onEachLayout(t, inFormat)
			asTable(t, "logs in a directory", func(t *testing.T) *site {
				s := inDirectory(t)
				s.decode = DecodeOTLP
				return s
			}, inFormat)
		})
	}
}

func TestFilesAreNamedUntilTheyAreClean(t *testing.T) {
	onEachFile(t, func(t *testing.T, start func() *cleaning) {
		c := start()
		c.from.removals = []exportsource.Removal{erased("s", 1, 8), erased("s", 2, 1), erased("other", 1, 2), purged("other", 99)}
		c.from.rows++
		dirty := c.holders(8)
		c.wantNamed(exportsource.Certain, dirty)
		c.wantNamed(exportsource.Certain, dirty)
		if len(c.allRows()) != 13 {
			t.Fatalf("the files have %d rows, want the new one too", len(c.allRows()))
		}
		report := c.run(c.to, true, nil)
		if report.RemovedRows != 1 || !slices.Equal(report.CleanedFiles, dirty) {
			t.Errorf("the run removed %d rows from %q, want one from %q", report.RemovedRows, report.CleanedFiles, dirty)
		}
		c.wantClean(8)

		// The second purge concerns files that the first has deleted.
		c.from.removals = append(c.from.removals, purged("s", 8))
		c.wantNamed(exportsource.Certain, c.holders(1, 2, 3, 4, 5, 6, 7))
		c.run(c.to, true, nil)
		c.wantClean(1, 2, 3, 4, 5, 6, 7, 8)
		c.from.removals = append(c.from.removals, purged("s", 99))
		c.run(c.to, true, nil)
		c.wantClean(1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13)
	})
}

// someRemovals empty at least one file, and leave rows in another.
func (c *cleaning) someRemovals() (seqs []segment.Seq) {
	c.from.removals = []exportsource.Removal{purged("s", 7), erased("s", 1, 11)}
	return []segment.Seq{1, 2, 3, 4, 5, 6, 11}
}

func (c *cleaning) removeWith(step int, event func() error) (reached bool, _ error) {
	var steps atomic.Int64
	_, err := c.try(stepped{c.to, func() error {
		if steps.Add(1) != int64(step) {
			return nil
		}
		return event()
	}}, true)
	return steps.Load() >= int64(step), err
}

func TestRemovalIsKilledAtEveryStep(t *testing.T) {
	effort.Sweep(t)
	t.Parallel()
	onEachFile(t, func(t *testing.T, start func() *cleaning) {
		killed := errors.New("killed")
		for step, reached := 1, true; reached; step++ {
			c := start()
			removed := c.someRemovals()
			var err error
			if reached, err = c.removeWith(step, func() error { return killed }); reached {
				wantErr(t, err, killed)
			}
			c.wantOthersUnchanged(removed...)
			if dirty := c.holders(removed...); len(dirty) > 0 && step%2 == 0 {
				c.wantNamed(exportsource.Certain, dirty)
			}
			if again, err := c.removeWith(1+step%7, func() error { return killed }); again { // the recovery is killed too
				wantErr(t, err, killed)
			}
			c.run(c.to, true, nil)
			c.wantClean(removed...)
		}
	})
}

func TestEveryRequestOfARemovalFails(t *testing.T) {
	effort.Long(t)
	forms := []faultstore.Form{faultstore.FormNotApplied, faultstore.FormAnswerLost, faultstore.FormCrash, faultstore.FormCrashAfter}
	faultstore.Sweep(t, faultstore.SweepOptions{Forms: forms}, func(t *testing.T, f *faultstore.Injector) {
		synctest.Test(t, func(t *testing.T) {
			memory := newMemory()
			healthy, err := openBucket(memory)
			wantErr(t, err, nil)
			faulty, err := openBucket(f.Wrap(memory))
			wantErr(t, err, nil)
			c := newCleaning(&site{T: t, to: healthy}, Parquet)
			removed := c.someRemovals()
			if _, err := c.try(faulty, true); err == nil {
				c.wantClean(removed...)
			}
			f.Heal()
			c.wantOthersUnchanged(removed...)
			c.run(healthy, true, nil)
			c.wantClean(removed...)
		})
	})
}

func TestSlowRemovalBringsNoRowBack(t *testing.T) {
	for step, reached := 1, true; reached; step++ {
		c := newCleaning(inBucket(t), NDJSON)
		removed := c.someRemovals()
		var err error
		reached, err = c.removeWith(step, func() error {
			c.from.removals, removed = append(c.from.removals, erased("s", 1, 9)), append(removed, 9)
			c.run(c.to, true, nil)
			return nil
		})
		if err != nil {
			wantErr(t, err, ErrBusy)
		}
		c.wantClean(removed...)
	}
}

func TestFileThatIsMovedDuringItsRewriteDoesNotReturn(t *testing.T) {
	onEachKind(t, func(t *testing.T, newSite func() *site) {
		for step, reached := 1, true; reached; step++ {
			c := newCleaning(newSite(), NDJSON)
			c.from.removals = []exportsource.Removal{erased("s", 1, 8)}
			name := c.holders(8)[0]
			reached, _ = c.removeWith(step, func() error { c.remove(name); return nil })
			if _, exists := c.files()[name]; exists && reached {
				t.Fatalf("step %d: %s is back", step, name)
			}
		}
	})
}

func TestFilesThatCannotBeExaminedNeedConsent(t *testing.T) {
	onEachFile(t, func(t *testing.T, start func() *cleaning) {
		c := start()
		moved, damaged, deleted := c.holders(1)[0], c.holders(12)[0], c.holders(2)[0]
		content := c.content(moved)
		c.remove(moved)
		c.replace(damaged, []byte("no rows"))
		c.from.removals = []exportsource.Removal{erased("s", 1, 1, 2, 12)}
		for range 2 {
			if got := namedFiles(c.run(c.to, false, ErrErased), exportsource.Possible); !slices.Contains(got, moved) || !slices.Contains(got, damaged) {
				t.Fatalf("the run named %q, want %s and %s", got, moved, damaged)
			}
		}
		_, err := c.to.write(t.Context(), moved, content, "")
		wantErr(t, err, nil)
		c.wantNamed(exportsource.Possible, []string{damaged})
		c.remove(deleted) // a run has named it
		c.run(c.to, true, ErrErased)
		c.o.SkipExpired = true
		c.run(c.to, false, nil)
		c.o.SkipExpired = false
		c.run(c.to, false, nil)
		c.remove(damaged)
		if left := c.holders(1, 2); len(left) > 0 {
			t.Errorf("%q hold erased rows", left)
		}
	})
}

func TestConsentDoesNotCoverRowsThatWereFound(t *testing.T) {
	c := newCleaning(inBucket(t), Parquet)
	c.someRemovals()
	c.o.SkipExpired = true
	c.run(c.to, false, ErrErased)
	c.run(c.to, false, ErrErased)
}

func TestFilesAreCleanedAlthoughAFindingStopsTheExport(t *testing.T) {
	c := newCleaning(inBucket(t), Parquet)
	removed := c.someRemovals()
	c.from.stale = []exportsource.Stale{{Cause: exportsource.TopicDeleted}}
	c.run(c.to, false, ErrErased)
	if _, err := c.try(c.to, true); !errors.Is(err, ErrStale) || errors.Is(err, ErrErased) {
		t.Fatalf("got %v, want only the other finding", err)
	}
	c.from.stale = nil
	c.wantClean(removed...)
}

// opened records which data files a run reads.
type opened struct {
	Destination
	names []string
}

func (o *opened) open(ctx context.Context, name string) (*dataFile, error) {
	o.names = append(o.names, name)
	return o.Destination.open(ctx, name)
}

func TestListsOfStreamsLimitTheFilesThatAreRead(t *testing.T) {
	for title, test := range map[string]struct {
		change func(c *cleaning, list string)
		opened int
	}{
		"with spans": {func(*cleaning, string) {}, 3},
		"of release 0.7.0": {func(c *cleaning, name string) {
			list, version, err := readRecord[streamList](c.Context(), c.to, name)
			wantErr(c.T, err, nil)
			list.Spans = nil
			_, err = writeRecord(c.Context(), c.to, name, list, version)
			wantErr(c.T, err, nil)
		}, 6},
		"missing": {func(c *cleaning, name string) { c.remove(name) }, 6},
	} {
		asTable(t, title, inBucket, func(t *testing.T, newSite func() *site) {
			c, l := newCleaning(newSite(), Parquet), ledger{part: partName(1, 1)}
			test.change(c, l.listName(1))
			test.change(c, l.listName(4))
			c.from.removals = []exportsource.Removal{erased("s", 1, 8)}
			to := &opened{Destination: c.to}
			c.run(to, true, nil)
			if len(to.names) != test.opened {
				t.Errorf("the run read %q, want %d files", to.names, test.opened)
			}
			c.wantClean(8)
		})
	}
}

func filterBytesOf(format Format, data []byte, removals ...exportsource.Removal) ([]byte, error) {
	var out bytes.Buffer
	r := &run{options: Options{Format: format}}
	err := r.filter(&dataFile{ReaderAt: bytes.NewReader(data), size: int64(len(data))}, &rowFilter{index: indexRemovals(removals)}, &out)
	return out.Bytes(), err
}

func TestCopyKeepsEveryValueOfRecords(t *testing.T) {
	effort.Long(t)
	const stream = `t"\é`
	rows := records(2*rowGroupStreams + 2000)
	var gone []segment.Seq
	var want []exportsource.Row
	for i := range rows {
		rows[i].Stream = fmt.Sprint(i) // enough for several row groups
		if i%7 < 3 && i > rowGroupStreams/2 {
			rows[i].Stream = stream
		}
		if i == len(rows)-10 || i == len(rows)-11 {
			rows[i].Stream, rows[i].Payload = stream, bytes.Repeat([]byte("long"), filterBytes/3)
		}
		if rows[i].Stream == stream && i%2 == 0 {
			gone = append(gone, rows[i].Pos.Seq)
		} else {
			want = append(want, rows[i])
		}
	}
	for _, format := range []Format{Parquet, NDJSON} {
		data, err := encodeFile(format, rows, math.MaxInt)
		wantErr(t, err, nil)
		copied, err := filterBytesOf(format, data, erased(stream, 2, gone...))
		wantErr(t, err, nil)
		fresh, err := encodeFile(format, want, math.MaxInt)
		wantErr(t, err, nil)
		same := bytes.Equal(copied, fresh)
		if format == Parquet {
			same = slices.EqualFunc(parquetRows(t, copied), parquetRows(t, fresh), parquet.Row.Equal)
		}
		if !same {
			t.Errorf("the %s copy differs from a new file of the kept rows", format)
		}
	}
}

func FuzzNDJSONFilter(f *testing.F) {
	const first = `"0000000001-00000000000000000001"`
	for _, seed := range []string{
		`{"stream":"s","position":` + first + "}\n\n", `{"n":[1], "position": ` + first + `, "stream": "\u0073"}`, `{"stream":"t","position":` + first + "}", `[`, `{"stream":"`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var out bytes.Buffer
		filter := &rowFilter{index: indexRemovals([]exportsource.Removal{purged("s", 2)})}
		if filterNDJSON(io.NewSectionReader(bytes.NewReader(data), 0, int64(len(data))), filter, &out) != nil {
			return
		}
		if removed := len(slices.Collect(bytes.Lines(data))) - len(slices.Collect(bytes.Lines(out.Bytes()))); int64(removed) != filter.removed {
			t.Errorf("%d lines of %q are gone, but %d were counted", removed, data, filter.removed)
		}
		var row map[string]any
		isPurged := json.Unmarshal(data, &row) == nil && row["stream"] == "s" && row["position"] == strings.Trim(first, `"`)
		if distinctKeys := len(row) == bytes.Count(data, []byte(":")); isPurged && distinctKeys && filter.removed != 1 {
			t.Errorf("%q was kept", data)
		}
	})
}
