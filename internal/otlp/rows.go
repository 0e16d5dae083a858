package otlp

import (
	"fmt"
	"math"
	"time"

	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/plog"
	"go.opentelemetry.io/collector/pdata/plog/plogotlp"

	"github.com/strandline/strandline/segment"
)

const (
	// partBytes cuts a stream's rows into appends: an idempotent append is one frame.
	partBytes = 8 << 20
	// MaxRecordBytes is the largest record as a row, with its resource and scope: a frame
	// less the names and numbers around it.
	MaxRecordBytes = segment.MaxFrameBytes - 1<<10
	// rowOverhead is more than what a row takes in a frame beside its payload.
	rowOverhead = 32
	// rowMemory and groupMemory are what a row, in a slice that grows, and a stream take besides.
	rowMemory, groupMemory = 128, 512
)

// part is what one append takes: rows of one stream, in the request's order.
type part struct {
	rows  []segment.Row
	bytes int
	// timeless: a record without any time is in it, so that a second request with the
	// same bytes may well be a second event.
	timeless bool
}

// group is a stream's share of a request.
type group struct {
	stream string
	parts  []*part
}

// sorter turns records into groups.
type sorter struct {
	namer   *namer
	largest int // record, as a row
	now     time.Time

	groups   []*group // in order of their first record
	of       map[string]*group
	held     int64 // the memory of groups
	total    int64 // the bytes of all rows so far
	rejected rejected

	// shell holds the current resource, scope and record.
	shell  plog.Logs
	record plog.LogRecord
}

// rejected counts the records that can never be taken, and says why of the first.
type rejected struct {
	records int
	why     string
	// warnings describe what was left out of other records.
	warnings []string
}

func (r *rejected) add(n int, format string, args ...any) {
	if r.records == 0 {
		r.why = fmt.Sprintf(format, args...)
	}
	r.records += n
}

// startResource moves a resource without scopes into the shell.
func (s *sorter) startResource(rl plog.ResourceLogs) {
	s.namer.startResource(rl.Resource().Attributes())
	s.shell = plog.NewLogs()
	rl.MoveTo(s.shell.ResourceLogs().AppendEmpty())
	s.shell.ResourceLogs().At(0).ScopeLogs().AppendEmpty()
}

// startScope moves a scope without records into the shell.
func (s *sorter) startScope(sl plog.ScopeLogs) {
	s.namer.startScope(sl.Scope().Attributes())
	to := s.shell.ResourceLogs().At(0).ScopeLogs().At(0)
	sl.MoveTo(to)
	s.record = to.LogRecords().AppendEmpty()
}

// addRecord makes a row of a record of the current scope.
func (s *sorter) addRecord(r plog.LogRecord) error {
	stream := s.namer.streamOf(r.Attributes())
	at, timed := timeOf(r, s.now)
	r.MoveTo(s.record)
	payload, err := plogotlp.NewExportRequestFromLogs(s.shell).MarshalProto()
	if err != nil {
		return fmt.Errorf("write a record as a row: %w", err)
	}
	s.total += int64(len(payload)) + rowOverhead
	s.add(stream, segment.Row{Time: at, Payload: payload}, timed)
	return nil
}

// take removes the groups.
func (s *sorter) take() []*group {
	groups := s.groups
	s.groups, s.of, s.held = nil, map[string]*group{}, 0
	return groups
}

// timeOf is a record's own time, else when it was observed, else now.
func timeOf(r plog.LogRecord, now time.Time) (at int64, own bool) {
	for _, t := range []pcommon.Timestamp{r.Timestamp(), r.ObservedTimestamp()} {
		if t > 0 && t <= math.MaxInt64 { // a row's time ends in 2262
			return int64(t), true
		}
	}
	return now.UnixNano(), false
}

func (s *sorter) add(stream string, row segment.Row, timed bool) {
	if len(row.Payload) > s.largest {
		s.rejected.add(1, "a record of stream %q has %d bytes with its resource and scope, at most %d", stream, len(row.Payload), s.largest)
		return
	}
	g := s.of[stream]
	if g == nil {
		g = &group{stream: stream, parts: []*part{{}}}
		s.of[stream] = g
		s.groups = append(s.groups, g)
		s.held += groupMemory
	}
	p := g.parts[len(g.parts)-1]
	if n := len(row.Payload) + rowOverhead; p.bytes > 0 && p.bytes+n > partBytes {
		p = &part{}
		g.parts = append(g.parts, p)
	}
	p.rows = append(p.rows, row)
	p.bytes += len(row.Payload) + rowOverhead
	s.held += int64(len(row.Payload)) + rowMemory
	p.timeless = p.timeless || !timed
}
