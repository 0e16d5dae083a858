package bulk

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/segment"
)

// fullBatch fills a batch with lines of 1 KiB.
func fullBatch(t *testing.T, limit int, streamOf func(line int) int) *rowBatch {
	t.Helper()
	b, row := &rowBatch{}, &segment.Row{Payload: make([]byte, 1023)}
	for line := 1; b.fits(row, limit); line++ {
		stopOnError(t, b.add([]byte(strconv.Itoa(streamOf(line))), row, line))
		b.inputBytes += 1024
	}
	b.group()
	return b
}

func TestBatchGrowsWithStreamsAndSpeed(t *testing.T) {
	t.Parallel()
	fast := nextBatchLimit(httpapi.MaxBodyBytes, 0)
	for name, x := range map[string]struct{ streams, limit, wantMiB int }{
		"one stream":      {1, fast, 1},
		"some streams":    {100, fast, 6},
		"many streams":    {20_000, fast, 59},
		"first batch":     {20_000, 0, 1},
		"second batch":    {20_000, nextBatchLimit(batchBytes, time.Millisecond), 8},
		"after a trickle": {20_000, nextBatchLimit(1000, time.Microsecond), 1},
		"slow writer":     {20_000, nextBatchLimit(32<<20, 16*batchTime), 2},
	} {
		b := fullBatch(t, x.limit, func(line int) int { return line % x.streams })
		if b.bodyBytes>>20 != x.wantMiB || len(b.rounds) != 1 {
			t.Errorf("%s: %d bytes in %d rounds, want %d MiB in one", name, b.bodyBytes, len(b.rounds), x.wantMiB)
		}
	}
}

func TestBatchKeepsEachStreamsRowsInOrder(t *testing.T) {
	t.Parallel()
	b, padding := &rowBatch{}, make([]byte, 200)
	for _, streams := range []int{3 * cachedStreams, 1, 7, cachedStreams + 2, 1} { // each batch reuses the last one's memory
		want := map[string][]int64{}
		for line := 1; line <= 20_001; line++ {
			stream := strconv.Itoa(line / 3 % 2 * line % streams) // stream 0 has half of the lines, and several rounds
			stopOnError(t, b.add([]byte(stream), &segment.Row{Time: int64(line), Payload: padding}, line))
			want[stream] = append(want[stream], int64(line))
		}
		if err := b.add([]byte("~reserved"), &segment.Row{}, 20_002); err == nil {
			t.Errorf("%d streams: an invalid name was accepted", streams)
		}
		next := b.group()
		stopOnError(t, next.add([]byte("later"), &segment.Row{}, 1))
		got := map[string][]int64{}
		for _, s := range slices.Concat(b.rounds...) {
			if s.bodyBytes > batchBytes || int64(s.line) != s.rows[0].Time {
				t.Errorf("%d streams: %d bytes from line %d start with line %d", streams, s.bodyBytes, s.line, s.rows[0].Time)
			}
			for _, row := range s.rows {
				got[s.stream] = append(got[s.stream], row.Time)
			}
		}
		if !maps.EqualFunc(got, want, slices.Equal) || b.line != 1 || b.last != 20_001 {
			t.Errorf("%d streams: the appends of lines %d to %d differ from the input", streams, b.line, b.last)
		}
		b = next.group()
	}
}

func TestPartialBatchNamesWhereToResume(t *testing.T) {
	t.Parallel()
	b := fullBatch(t, 6<<20, func(line int) int { return line % 2 * line }) // stream 0 has the even lines
	if len(b.rounds) != 3 || partialFailure(b, io.ErrClosedPipe) != nil {
		t.Fatalf("%d rounds, want 3 with nothing acknowledged", len(b.rounds))
	}
	for _, s := range b.rounds[0] {
		s.acknowledged = s.stream != "7"
	}
	var out strings.Builder
	partialFailure(b, io.ErrClosedPipe).ListMissing(&out)
	if got := out.String(); strings.Count(got, "\n") != 2 || !strings.Contains(got, `line 2050: "0"`) || !strings.Contains(got, `line 7: "7"`) {
		t.Errorf("got %q", got)
	}
}

func TestPipelineStopsAtFirstFailure(t *testing.T) {
	t.Parallel()
	results, sent := make(chan error, 2), 0
	p := batchPipeline{next: &rowBatch{}, send: func(context.Context, *rowBatch, bool) error {
		sent++
		return <-results
	}}
	stopOnError(t, p.next.add([]byte("s"), &segment.Row{}, 1))
	p.start(t.Context())
	stopOnError(t, p.next.add([]byte("s"), &segment.Row{}, 2))
	results <- io.ErrClosedPipe
	results <- nil
	if err := p.flush(t.Context()); !errors.Is(err, io.ErrClosedPipe) || sent != 1 {
		t.Errorf("%d batches were sent: %v", sent, err)
	}
}

func TestOutstandingBatchesNameWhereToResume(t *testing.T) {
	t.Parallel()
	var sent sentBatches
	for line := 1; line <= 6; line += 2 {
		b := &rowBatch{}
		stopOnError(t, b.add([]byte("a"), &segment.Row{}, line))
		stopOnError(t, b.add([]byte("b"), &segment.Row{}, line+1))
		sent.add(b)
	}
	for _, stream := range []string{"a", "b", "a"} {
		sent.acknowledge(stream)
	}
	e := partialFailure(sent.outstanding(), io.ErrClosedPipe)
	if e.line != 3 || e.last != 6 || e.missing["a"] != 5 || e.missing["b"] != 4 || !e.split {
		t.Errorf("got %+v", *e)
	}
}

func stopOnError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
