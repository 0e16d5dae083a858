package client

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/segment"
)

func TestMultiRequestsFitProxiesAndSpanFewShards(t *testing.T) {
	t.Parallel()
	for _, payload := range []string{strings.Repeat("x", 500), strings.Repeat("\n\xff", 250)} {
		m := (&hosts{}).client(t, Config{Encoding: Identity}).NewMultiAppender(AppendOptions{})
		m.client.shards.learn(1, 4)
		rows := map[string][]segment.Row{}
		for i := range 2000 {
			rows[fmt.Sprint("s", i)] = rowsOf(payload, payload, payload)
		}
		todo, err := m.pending(rows)
		if err != nil {
			t.Fatal(err)
		}
		requests, fsyncs := 0, 0
		l := m.queue.planByOwner(todo)
		for todo = l.waiting; len(todo) > 0; requests++ {
			r := todo[:l.limits.fitting(todo)]
			todo = todo[len(r):]
			q := &call{}
			if err := m.client.encodeAppends(q, r); err != nil {
				t.Fatal(err)
			}
			if len(q.body) > proxyBodyBytes {
				t.Errorf("a body has %d bytes", len(q.body))
			}
			fsyncs += len(slices.CompactFunc(r, func(p, q *pendingAppend) bool { return segment.ShardOf(p.stream, 4) == segment.ShardOf(q.stream, 4) }))
		}
		if requests < 3 || requests > 5 || fsyncs > requests+3 {
			t.Errorf("%d requests cost %d fsyncs", requests, fsyncs)
		}
	}
}
