package bulk

import (
	"context"
	"errors"
	"io"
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
	return b
}

func TestBatchGrowsWithStreamsAndSpeed(t *testing.T) {
	t.Parallel()
	fast := nextBatchLimit(httpapi.MaxBodyBytes, 0)
	for name, x := range map[string]struct{ streams, limit, wantMiB int }{
		"one stream":      {1, fast, 1},
		"some streams":    {100, fast, 6},
		"many streams":    {20_000, fast, 39},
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
