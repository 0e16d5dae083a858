package exportsource

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/strandline/strandline/segment"
)

func TestPostponedStreamsArePacked(t *testing.T) {
	const streams, end, maxTime = 10_000, 20_000, 1 << 60
	c := &chainCursor{Next: 1, packEvery: 100}
	for i := range segment.Seq(streams) {
		c.position(fmt.Sprint("logs/", i)).postpone(i + 1)
		if len(c.Streams) > streams/3 {
			t.Fatalf("%d of %d positions are unpacked", len(c.Streams), i+1)
		}
	}
	c.finish(end, maxTime, nil)
	saved, err := json.Marshal(c)
	if err != nil || len(saved) > 16*streams {
		t.Fatalf("%d streams take %d bytes: %v", streams, len(saved), err)
	}
	var read chainCursor
	if err := json.Unmarshal(saved, &read); err != nil {
		t.Fatal(err)
	}
	for i := range segment.Seq(streams) {
		name := fmt.Sprint("logs/", i)
		if same, later := read.from(name, maxTime), read.from(name, maxTime+1); same != end || later != i+1 {
			t.Fatalf("%s continues at %d, and at %d with a later time", name, same, later)
		}
	}
}

func TestPositionKeepsAnyNumberOfPasses(t *testing.T) {
	c, want := &chainCursor{Next: 1}, []pass(nil)
	for i := range int64(40) { // each run has an earlier Until, so none supersedes another
		next := pass{Before: segment.Seq(2 + i), MaxTime: math.MinInt64 + 40 - i}
		c.position("a").postpone(1)
		c.finish(next.Before, next.MaxTime, nil)
		want = append(want, next)
		if got := c.lookup("a"); got.Next != 1 || !slices.Equal(got.Passes, want) {
			t.Fatalf("got %+v, want the passes %v", got, want)
		}
	}
	c.finish(c.Next, math.MaxInt64, nil)
	if len(c.Streams)+c.Packed.len() > 0 {
		t.Errorf("a stream that has caught up keeps the position %+v", c.lookup("a"))
	}
}
