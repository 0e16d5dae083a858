package export

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/export/exportsource"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/segment"
)

// counter is a stream whose rows are the numbers from 1.
type counter struct {
	rows   int
	losses []exportsource.Loss
	query  exportsource.Query // of the last read
}

func (*counter) Start(context.Context, exportsource.Query) (exportsource.Start, error) {
	return exportsource.Start{}, nil
}

func (s *counter) Read(_ context.Context, q exportsource.Query, c *exportsource.Cursor, h exportsource.Handler) (exportsource.Result, error) {
	s.query = q
	err := h.Lost(s.losses)
	for seq := c.Known["s"].Seq + 1; err == nil && int(seq) <= s.rows; seq++ {
		pos := segment.Pos{Epoch: 1, Seq: seq}
		c.Known = map[string]segment.Pos{"s": pos}
		err = h.Row(&exportsource.Row{Stream: "s", Pos: pos, Payload: []byte(strconv.Itoa(int(seq)))})
	}
	return exportsource.Result{}, err
}

func twoRowsPerFile() Options {
	return Options{Format: NDJSON, Part: 1, Parts: 1, FileBytes: 2 * fixedBytes}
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
}

func newMemory() *memstore.Driver {
	always := func(string) bool { return true }
	return memstore.New(memstore.Options{MayReadDeleted: always, Mutable: always})
}

func onEachKind(t *testing.T, test func(t *testing.T, newSite func() *site)) {
	t.Run("directory", func(t *testing.T) {
		test(t, func() *site {
			to, err := openPath(t.TempDir())
			wantErr(t, err, nil)
			return &site{T: t, to: to}
		})
	})
	t.Run("bucket", func(t *testing.T) {
		test(t, func() *site {
			to, err := openBucket(newMemory())
			wantErr(t, err, nil)
			to.partBytes = 200
			return &site{T: t, to: to}
		})
	})
}

func (s *site) export(rows int, want error) Report {
	s.Helper()
	report, err := Run(s.Context(), &counter{rows: rows}, s.to, twoRowsPerFile())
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

// rows fails if a file is partial.
func (s *site) rows() []int {
	rows := slices.Clone(s.moved)
	for _, name := range s.dataFiles() {
		for line := range bytes.SplitSeq(bytes.TrimSpace(s.content(name)), []byte{'\n'}) {
			var row struct {
				Payload int `json:"payload,string"`
			}
			wantErr(s.T, json.Unmarshal(line, &row), nil)
			rows = append(rows, row.Payload)
		}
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

func (s *site) discardStaged() (count int) {
	l := ledger{to: s.to, part: partName(1, 1), format: NDJSON}
	for number := range int64(6) {
		ids, err := s.to.stagedIDs(s.Context(), l.fileName(number))
		wantErr(s.T, errors.Join(err, l.discard(s.Context(), l.fileName(number), ids)), nil)
		count += len(ids)
	}
	return count
}

func (s *site) wantRows(rows int) {
	s.Helper()
	var want []int
	for i := range rows {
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

// exportWith exports four rows, runs event at one step, and reports whether the run had that step.
func (s *site) exportWith(step int, event func() error) (reached bool, _ error) {
	to := stepped{s.to, func() error {
		step--
		if step != 0 {
			return nil
		}
		return event()
	}}
	_, err := Run(s.Context(), &counter{rows: 4}, to, twoRowsPerFile())
	return step <= 0, err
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
