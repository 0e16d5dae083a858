package export

import (
	"context"
	"slices"
	"testing"

	"github.com/strandline/strandline/internal/export/exportsource"
)

// scripted delivers its findings, and then its rows.
type scripted struct {
	counter
	stale []exportsource.Stale
	rows  []exportsource.Row
	plain bool   // its files lack the columns of Kafka records
	done  func() // follows the last row, if it is set
}

func (s *scripted) Read(_ context.Context, _ exportsource.Query, c *exportsource.Cursor, h exportsource.Handler) (exportsource.Result, error) {
	c.Kafka = !s.plain
	err := h.Stale(s.stale)
	for i := 0; err == nil && i < len(s.rows); i++ {
		err = h.Deliver(&s.rows[i])
	}
	if s.done != nil {
		s.done()
	}
	return exportsource.Result{}, err
}

func TestFindingsNameTheFilesOfTheirStreams(t *testing.T) {
	onEachKind(t, func(t *testing.T, newSite func() *site) {
		s, l := newSite(), ledger{part: partName(1, 1), format: NDJSON}
		rows := []exportsource.Row{{Stream: "a"}, {Stream: "b"}, {Stream: "b"}, {Stream: "c"}, {Stream: "c"}, {Stream: "a"}}
		_, err := Run(t.Context(), &scripted{rows: rows}, s.to, twoRowsPerFile())
		wantErr(t, err, nil)
		for _, name := range s.dataFiles() {
			s.remove(name)
		}
		check := func(cause exportsource.StaleCause, stream string, want error, files ...int64) {
			t.Helper()
			source := &scripted{stale: []exportsource.Stale{{Cause: cause, Streams: []string{stream}}}}
			report, err := Run(t.Context(), source, s.to, twoRowsPerFile())
			wantErr(t, err, want)
			var got []string
			for _, stale := range report.Stale {
				got = append(got, stale.Files...)
			}
			if !slices.EqualFunc(got, files, func(name string, number int64) bool { return name == l.fileName(number) }) {
				t.Errorf("%s %q: got %q, want the files %v", cause, stream, got, files)
			}
		}
		check(exportsource.Purged, "a", ErrStale, 1, 3)
		check(exportsource.Purged, "d", nil)
		check(exportsource.Undeleted, "b", ErrStale, 1, 2)
		check(exportsource.Undeleted, "d", nil)
		s.remove(l.listName(2))
		check(exportsource.Purged, "a", ErrStale, 1, 3, 2)
		check(exportsource.Undeleted, "d", ErrStale, 2)
	})
}

func TestUndeleteStopsThePartThatInheritedTheStream(t *testing.T) {
	to, err := openBucket(newMemory())
	wantErr(t, err, nil)
	source := &scripted{
		stale: []exportsource.Stale{{Cause: exportsource.Undeleted, Streams: []string{"a"}, Inherited: true}},
		rows:  []exportsource.Row{{Stream: "a"}},
	}
	report, err := Run(t.Context(), source, to, twoRowsPerFile())
	wantErr(t, err, ErrStale)
	if report.Rows != 0 || len(report.Stale) != 1 || report.Stale[0].Certainty != exportsource.Possible {
		t.Errorf("got %+v, want no row and one possible finding", report)
	}
}
