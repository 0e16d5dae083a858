package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/internal/kafka/kafkaclient"
)

// memoryLog has one character per offset. A letter is a record with that key, a capital is its
// tombstone, "." is a marker or gap, and a leading "_" is deleted. Letters before m are old enough to expire.
type memoryLog struct {
	text          string
	calls, failAt int
}

func (l *memoryLog) call() error {
	if l.calls++; l.calls == l.failAt {
		return io.ErrClosedPipe
	}
	return nil
}

func (l *memoryLog) offset(_ context.Context, timestamp int64, _ int8) (int64, error) {
	switch timestamp {
	case kafkaclient.Earliest:
		return int64(strings.Count(l.text, "_")), l.call()
	case kafkaclient.Latest:
		return int64(len(l.text)), l.call()
	default:
		return int64(strings.IndexFunc(l.text, func(r rune) bool { return int64(r) >= timestamp })), l.call()
	}
}

func (l *memoryLog) fetch(_ context.Context, offset int64) (records []*kgo.Record, next int64, err error) {
	for next = offset; next < min(offset+2, int64(len(l.text))); next++ {
		if c := l.text[next]; c != '.' {
			r := &kgo.Record{Offset: next, Key: []byte(strings.ToLower(string(c))), Timestamp: time.UnixMilli(int64(c))}
			if records = append(records, r); c >= 'a' {
				r.Value = []byte{}
			}
		}
	}
	return records, next, l.call()
}

type copyCase struct {
	name, policy, source, target string
	saved                        checkpoint
	resume                       map[int64]int64 // each key is a group's committed offset
	problem                      string
}

func (k copyCase) compare(ctx context.Context, source, target *memoryLog) (*comparison, error) {
	source.text, target.text = k.source, k.target
	c := &comparison{
		source: openReader(ctx, source, true), target: openReader(ctx, target, true),
		policy: k.policy, finish: true, expiredBefore: 'm', checkpoint: k.saved, committed: map[string]int64{},
	}
	for offset := range k.resume {
		c.committed[fmt.Sprint("g", offset)] = offset
	}
	return c, c.run(ctx)
}

func verified(source, target int64) checkpoint { return checkpoint{Verified: position{source, target}} }

var copyCases = []copyCase{
	{name: "trailing gaps", source: ".x..y.....", target: "xy....", resume: map[int64]int64{0: 0, 2: 1, 4: 1, 5: 2, 10: 2}},
	{name: "duplicates", source: "xyz", target: "xyxyzz", resume: map[int64]int64{1: 1, 2: 2, 3: 5}},
	{name: "resumed", source: "x.yz", target: "xyz", saved: verified(3, 2), resume: map[int64]int64{0: 0, 1: 1, 3: 2}},
	{name: "hole", source: "xyz", target: "xz", problem: "1 is missing"},
	{name: "expired", source: "abx", target: "__x", resume: map[int64]int64{2: 2}},
	{name: "expired after a check", source: "abx", target: "__x", saved: verified(3, 3)},
	{name: "expired but unread", source: "abx", target: "__x", resume: map[int64]int64{1: 0}, problem: "let group g1 read"},
	{name: "old but never copied", source: "abc", target: "_", problem: "1 is missing"},
	{name: "old with a hole", source: "____bcd", target: "___abd", problem: "5 is missing"},
	{name: "deleted after a check", source: "xyz", target: "_yz", saved: verified(3, 3), problem: "0 before retention.ms"},
	{name: "truncated after a check", source: "xyz", target: "xy", saved: verified(3, 3), problem: "2 is missing"},
	{name: "identical to a deleted record", source: "aba", target: "__a", saved: verified(3, 3), resume: map[int64]int64{0: 0}, problem: "1 is missing"},
	{name: "switching back", source: "wxxyz", target: "_xyz", saved: checkpoint{position{4, 3}, position{4, 3}}, resume: map[int64]int64{2: 1, 4: 3}},
	{name: "early producer", source: "", target: "x", problem: "0 is only in"},
	{name: "source expired", source: "__", target: "xy", resume: map[int64]int64{1: 0}},
	{name: "offset out of range", source: "x", target: "x", resume: map[int64]int64{2: 0}, problem: "beyond the end"},
	{name: "cleaned", policy: "compact", source: "xyXz..", target: ".y.z...", resume: map[int64]int64{3: 3, 4: 7}},
	{name: "unread tombstone", policy: "compact", source: "xyX", target: ".y.", resume: map[int64]int64{1: 0}, problem: "tombstone at offset 2"},
	{name: "expired key", policy: "compact,delete", source: "ax", target: "_x"},
	{name: "old key never copied", policy: "compact,delete", source: "ab", target: "_", problem: "1 is missing"},
}

func TestCopies(t *testing.T) {
	for _, k := range copyCases {
		for range 2 { // the saved progress must not change the verdict
			c, err := k.compare(t.Context(), &memoryLog{}, &memoryLog{})
			if isProblem(err) != (k.problem != "") || !strings.Contains(fmt.Sprint(err), k.problem) {
				t.Errorf("%s: got %v, want %q", k.name, err, k.problem)
			}
			for committed, want := range k.resume {
				// A later run can also pass duplicates.
				if got := c.resume[committed]; err == nil && got != want && (got < want || strings.Trim(k.target[want:got], k.source[:committed]) != "") {
					t.Errorf("%s: offset %d becomes %d, want %d", k.name, committed, got, want)
				}
			}
			k.saved = c.checkpoint
		}
	}
}

func TestFailedReadVerifiesNothing(t *testing.T) {
	for _, k := range copyCases {
		for side := range 2 {
			for call := 1; ; call++ {
				var logs [2]memoryLog
				logs[side].failAt = call
				c, err := k.compare(t.Context(), &logs[0], &logs[1])
				if logs[side].calls < call {
					break
				}
				if !errors.Is(err, io.ErrClosedPipe) || c.checkpoint != k.saved {
					t.Errorf("%s, call %d of side %d: got %v and %v", k.name, call, side, err, c.checkpoint)
				}
			}
		}
	}
}

// TestNoGroupSkips checks a growing copy repeatedly, while records are dropped, repeated and deleted.
func TestNoGroupSkips(t *testing.T) {
	random, passed := rand.New(rand.NewPCG(1, 2)), 0
	trim := func(text string) string {
		n := random.IntN(len(text)+1) * (random.IntN(4) / 3)
		return strings.Repeat("_", n) + text[n:]
	}
	for range 3000 {
		var k copyCase
		for range 4 {
			for range 3 {
				r := string("abcx."[random.IntN(5)])
				k.source, k.target = k.source+r, k.target+strings.Repeat(r, (random.IntN(14)+10)/11)
			}
			k.source, k.target = trim(k.source), trim(k.target)
			k.resume = map[int64]int64{random.Int64N(int64(len(k.source) + 1)): 0, random.Int64N(int64(len(k.source) + 1)): 0}
			c, err := k.compare(t.Context(), &memoryLog{}, &memoryLog{})
			for committed := range k.resume {
				if err != nil {
					break
				}
				if passed++; !containsInOrder(k.target[c.resume[committed]:], k.source[committed:]) {
					t.Fatalf("%+v: offset %d becomes %d", k, committed, c.resume[committed])
				}
			}
			k.saved = c.checkpoint
		}
	}
	if passed < 5000 {
		t.Errorf("only %d offsets were translated", passed)
	}
}

func containsInOrder(target, source string) bool {
	wanted := slices.DeleteFunc([]rune(source), func(r rune) bool { return r < 'a' })
	for _, r := range target {
		if len(wanted) > 0 && r == wanted[0] {
			wanted = wanted[1:]
		}
	}
	return len(wanted) == 0
}
