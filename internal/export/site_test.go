package export

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/export/exportsource"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/segment"
)

// counter is a stream whose rows are numbered from 1, and take turns among three days.
type counter struct {
	rows   int
	losses []exportsource.Loss
	query  exportsource.Query // of the last read
	// payload, if set, replaces the JSON of each row.
	payload func(seq int) []byte
}

func (*counter) Start(context.Context, exportsource.Query) (exportsource.Start, error) {
	return exportsource.Start{}, nil
}

func (s *counter) Read(_ context.Context, q exportsource.Query, c *exportsource.Cursor, h exportsource.Handler) (exportsource.Result, error) {
	s.query = q
	err := h.Lost(s.losses)
	for seq := 1; err == nil && seq <= s.rows; seq++ {
		row := &exportsource.Row{Stream: "s", Pos: segment.Pos{Epoch: 1, Seq: segment.Seq(seq)}, Time: int64(seq%3-1) * day, Payload: fmt.Appendf(nil, `{"n":%d}`, seq)}
		if s.payload != nil {
			row.Payload = s.payload(seq)
		}
		if seq%q.Parts == q.Part-1 && !c.Includes(row) {
			err = errors.Join(json.Unmarshal(fmt.Appendf(nil, `{"chains":[{"epoch":1,"next":%d,"listed":%d}]}`, seq+1, s.rows+1), c), h.Deliver(row))
		}
	}
	return exportsource.Result{}, err
}

func twoRowsPerFile() Options {
	return Options{Format: NDJSON, Part: 1, Parts: 1, FileBytes: 2 * exportsource.FixedBytes}
}

func wantErr(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got the error %v, want %v", got, want)
	}
}

// site is a destination, and the rows of the files that were moved out of it.
type site struct {
	*testing.T
	to    Destination
	moved []int
	// by also adds a column, and doubles the rows, so that a commit has several files and a spill.
	by Partitioning
	// part, if set, is one of two.
	part int
	// decode makes the rows log records, whose service is their number.
	decode Decoding
}

func (s *site) options() Options {
	o := twoRowsPerFile()
	if s.by != "" {
		o.PartitionBy, o.Columns = s.by, []Column{{Path: "n", Type: Int64Column, Name: "n"}}
	}
	if s.decode != "" {
		o.Decode, o.Columns = s.decode, nil
	}
	if s.part > 0 {
		o.Part, o.Parts = s.part, 2
	}
	return o
}

func (s *site) scaled(rows int) int {
	if s.by != "" {
		return 2 * rows
	}
	return rows
}

func (s *site) source(rows int) *counter {
	c := &counter{rows: s.scaled(rows)}
	if s.decode != "" {
		c.payload = func(seq int) []byte { return logRow(s.T, strconv.Itoa(seq), everyLogField) }
	}
	return c
}

// newSiteFunc returns an empty destination.
type newSiteFunc func(*testing.T) *site

func inDirectory(t *testing.T) *site {
	to, err := openPath(t.Context(), t.TempDir())
	wantErr(t, err, nil)
	return &site{T: t, to: to}
}

func inBucket(t *testing.T) *site {
	to, err := openBucket(newMemory())
	wantErr(t, err, nil)
	to.partBytes = 200
	return &site{T: t, to: to}
}

// asTable runs a test with partitions and columns. In a directory, such a sweep waits for thousands of syncs.
func asTable(t *testing.T, name string, kind newSiteFunc, test func(t *testing.T, newSite func() *site)) {
	t.Run(name, func(t *testing.T) {
		test(t, func() *site {
			s := kind(t)
			s.by = ByDay
			return s
		})
	})
}

// onEachLayout is onEachKind, and also runs the test with a table in a bucket.
func onEachLayout(t *testing.T, test func(t *testing.T, newSite func() *site)) {
	onEachKind(t, test)
	asTable(t, "table in a bucket", inBucket, test)
}

func newMemory() *memstore.Driver {
	always := func(string) bool { return true }
	return memstore.New(memstore.Options{MayReadDeleted: always, Mutable: always})
}

func onEachKind(t *testing.T, test func(t *testing.T, newSite func() *site)) {
	t.Run("directory", func(t *testing.T) { test(t, func() *site { return inDirectory(t) }) })
	t.Run("bucket", func(t *testing.T) { test(t, func() *site { return inBucket(t) }) })
}

func (s *site) export(rows int, want error) Report {
	s.Helper()
	report, err := Run(s.Context(), s.source(rows), s.to, s.options())
	wantErr(s.T, err, want)
	return report
}

func (s *site) dataFiles() (names []string) {
	_, err := s.to.find(s.Context(), func(name string) bool {
		if strings.Contains(name, "json") {
			names = append(names, name)
		}
		return false
	})
	wantErr(s.T, err, nil)
	return names
}

func (s *site) content(name string) []byte {
	body, _, err := s.to.read(s.Context(), name)
	wantErr(s.T, err, nil)
	return body
}

// rows fails if a file is partial, or has a row out of order or in the wrong folder.
func (s *site) rows() []int {
	rows := slices.Clone(s.moved)
	for _, name := range s.dataFiles() {
		previous := 0
		for line := range bytes.SplitSeq(bytes.TrimSpace(s.content(name)), []byte{'\n'}) {
			var row struct {
				Position string    `json:"position"`
				Time     time.Time `json:"time"`
				Service  string    `json:"service"`
			}
			wantErr(s.T, json.Unmarshal(line, &row), nil)
			seq, err := strconv.Atoi(row.Position[epochDigits+1:])
			wantErr(s.T, err, nil)
			if misplaced := s.by != "" && !strings.HasPrefix(name, "day="+row.Time.Format(time.DateOnly)); misplaced || seq <= previous {
				s.Fatalf("%s has %s after row %d", name, line, previous)
			}
			if s.decode != "" && row.Service != strconv.Itoa(seq) {
				s.Fatalf("%s has the wrong columns in %s", name, line)
			}
			rows, previous = append(rows, seq), seq
		}
	}
	if s.by != "" {
		slices.Sort(rows)
	}
	return rows
}

func (s *site) remove(name string) {
	switch to := s.to.(type) {
	case *directory:
		wantErr(s.T, os.Remove(to.path(name)), nil)
	case *bucket:
		_, err := to.store.Delete(s.Context(), []string{name})
		wantErr(s.T, err, nil)
	}
}

func (s *site) replace(name string, body []byte) {
	s.remove(name)
	_, err := s.to.write(s.Context(), name, body, "")
	wantErr(s.T, err, nil)
}

func (s *site) moveFiles() {
	s.moved = s.rows()
	for _, name := range s.dataFiles() {
		s.remove(name)
	}
}

// discardStaged looks for staged files in a way of its own, so that it also finds those that a run would overlook.
func (s *site) discardStaged() (count int) {
	switch to := s.to.(type) {
	case *directory:
		staged, err := filepath.Glob(to.path(stateDir + "*" + stagedInfix + "*"))
		wantErr(s.T, err, nil)
		for _, name := range staged {
			wantErr(s.T, os.Remove(name), nil)
		}
		return len(staged)
	case *bucket:
		l, prefixes := ledger{part: partName(1, 1), format: NDJSON}, []string{folderPrefix}
		for number := range int64(6) { // MinIO lists uploads only by their full key
			prefixes = append(prefixes, l.fileName(number))
		}
		for _, prefix := range prefixes {
			uploads, err := to.store.ListUploads(s.Context(), prefix)
			wantErr(s.T, err, nil)
			for _, u := range uploads {
				wantErr(s.T, to.discard(s.Context(), u.Key, u.ID), nil)
			}
			count += len(uploads)
		}
	}
	return count
}

func (s *site) wantRows(rows int) {
	s.Helper()
	var want []int
	for i := range s.scaled(rows) {
		want = append(want, i+1)
	}
	if got := s.rows(); !slices.Equal(got, want) {
		s.Fatalf("the files hold %v, want %v", got, want)
	}
}

func (s *site) wantExactly(rows int) {
	s.Helper()
	s.wantRows(rows)
	if left := s.discardStaged(); left > 0 {
		s.Fatalf("%d staged files are left", left)
	}
}

// stepped calls step before and after each change. Its error is returned in place of the result.
type stepped struct {
	Destination
	step func() error
}

func (s stepped) around(change func() error) error {
	if err := s.step(); err != nil {
		return err
	}
	if err := change(); err != nil {
		return err
	}
	return s.step()
}

func (s stepped) write(ctx context.Context, name string, body []byte, version string) (string, error) {
	err := s.around(func() (err error) {
		version, err = s.Destination.write(ctx, name, body, version)
		return err
	})
	return version, err
}

func (s stepped) publish(ctx context.Context, name string, file staged) error {
	return s.around(func() error { return s.Destination.publish(ctx, name, file) })
}

func (s stepped) stage(ctx context.Context, name string) (w stagingWriter, _ error) {
	err := s.around(func() (err error) {
		w, err = s.Destination.stage(ctx, name)
		return err
	})
	return w, err
}

func (s stepped) replace(ctx context.Context, name string, file staged, version string) error {
	return s.around(func() error { return s.Destination.replace(ctx, name, file, version) })
}

func (s stepped) remove(ctx context.Context, name string) error {
	return s.around(func() error { return s.Destination.remove(ctx, name) })
}

// exportWith exports four rows, runs event at one step, and reports whether the run had that step.
func (s *site) exportWith(step int, event func() error) (reached bool, _ error) {
	var steps atomic.Int64
	to := stepped{s.to, func() error {
		if steps.Add(1) != int64(step) {
			return nil
		}
		return event()
	}}
	_, err := Run(s.Context(), s.source(4), to, s.options())
	return steps.Load() >= int64(step), err
}

func (s *site) killAt(step int) (reached bool) {
	killed := errors.New("killed")
	reached, err := s.exportWith(step, func() error { return killed })
	if !reached {
		killed = nil
	}
	wantErr(s.T, err, killed)
	s.rows()
	return reached
}
