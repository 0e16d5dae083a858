package sim

import (
	"encoding/json"
	"maps"
	"net/http"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/segment"
)

// ruleDelete: successful deletes and conditional appends have one serial order. A row that returns
// after its delete violates ruleSalvage, in the step that registers it.
const ruleDelete Rule = "delete"

// deletedStream is changed only through brokers. The operator, who changes the catalog, leaves it alone.
const deletedStream = "x-deleted"

// deleteCallers replace callers in a run with deletes.
var deleteCallers = map[string]func(*httpClient){
	"c7": (*httpClient).appendIfLast, "c8": (*httpClient).appendIfLast, "c9": (*httpClient).remove,
}

// WithDeletes returns a run with brokers whose clients delete a stream while they append to it.
func (c Config) WithDeletes() Config {
	c = c.WithBrokers()
	c.deletes, c.Followers, c.extraStreams = true, 0, c.extraStreams+1
	return c
}

func (c *Config) callers() map[string]func(*httpClient) {
	if c.idles {
		return idleCallers
	}
	if c.deletes {
		return deleteCallers
	}
	if c.prefixCursor && c.erases {
		both := maps.Clone(prefixCallers)
		both[eraser] = erasingCallers[eraser]
		return both
	}
	if c.prefixCursor {
		return prefixCallers
	}
	if c.erases {
		return erasingCallers
	}
	return callers
}

// appendIfLast extends the stream by a few rows, each on the condition that it follows the last.
func (c *httpClient) appendIfLast() {
	s, last := c.p.sim, "none"
	c.stream = deletedStream
	for n := 0; n < 8 && c.pause(200*time.Millisecond); n++ {
		ack := s.drawAck(c.rng)
		recs := s.model.attemptAs(c.p, ack, c.stream, 1, 20)
		s.check.conditional(recs[0], last)
		r := c.do(http.MethodPost, "rows?ack="+string(ack)+"&if_last="+last, recs[0].payload+"\n", http.Header{"Content-Type": {"text/plain"}})
		switch res := new(httpapi.Appended); c.outcome("conditional append", &r, "condition-failed") {
		case "condition-failed":
			last = r.end.Current
		case "fine":
			if json.Unmarshal(r.body, res) == nil {
				s.check.appended(c.p, recs, res, ack)
				last = res.LastToken
			}
		default:
			return
		}
	}
}

// remove deletes the stream.
func (c *httpClient) remove() {
	k := c.p.sim.check
	c.stream = deletedStream
	before := k.acknowledgedIn(c.stream)
	r := c.do(http.MethodDelete, "", "", http.Header{})
	var res struct {
		LiveFrom segment.Pos `json:"live_from"`
	}
	if c.outcome("delete", &r, "no-such-stream", "unpublished-rows") == "fine" && json.Unmarshal(r.body, &res) == nil {
		k.deleteSucceeded(before, res.LiveFrom)
	}
}

// conditional checks that a row, if it is stored, directly follows the position in its condition.
func (k *checker) conditional(r *record, ifLast string) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	last, err := broker.ParsePosition("if_last", ifLast, 0)
	if err != nil {
		return // none
	}
	r.follows = last.Pos
	k.pending = append(k.pending, func() {
		t, at := k.model.stream(r.stream), r.position()
		if i := t.find(at); r.inHistory && (i == 0 || t.at[i-1] != r.follows) {
			k.violated(ruleDelete, "%q is at %s, which does not follow its condition %s", short(r.payload), at, r.follows)
		}
	})
}

// deleteSucceeded checks that a delete covers the rows that were acknowledged before it began, and
// that no later row had one of the deleted rows as its condition.
func (k *checker) deleteSucceeded(before []*record, liveFrom segment.Pos) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	survives := func(r *record) bool {
		return r.inHistory && !r.position().Less(liveFrom)
	}
	for _, r := range before {
		if r.deleted = !r.inHistory; survives(r) {
			k.violated(ruleDelete, "%q was acknowledged before a delete, which left it live at seq %d", short(r.payload), r.at)
		}
	}
	k.pending = append(k.pending, func() {
		for _, r := range k.model.records {
			if r.follows != (segment.Pos{}) && r.follows.Less(liveFrom) && survives(r) {
				k.violated(ruleDelete, "%q at seq %d outlives a delete of the row in its condition, %s", short(r.payload), r.at, r.follows)
				return
			}
		}
	})
}
