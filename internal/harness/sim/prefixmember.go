package sim

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// prefixCallers replace callers in a run with a prefix cursor.
var prefixCallers = map[string]func(*httpClient){
	"c1": (*httpClient).append, "c2": (*httpClient).append,
	"c10": (*httpClient).work, "c11": (*httpClient).work, "c12": (*httpClient).work,
}

// WithPrefixCursor returns a run with brokers in which three members share a prefix cursor. They join,
// leave, handle batches slowly, and freeze for longer than their lease.
func (c Config) WithPrefixCursor() Config {
	c = c.WithBrokers()
	c.prefixCursor, c.Followers = true, 0
	c.Span, c.Steps, c.Events = 90*time.Second, 30_000, 3
	return c
}

// cursorPrefix selects all streams, or one of them.
func (c *Config) cursorPrefix() string { return streamNames[c.Seed%3/2] }

// trimmer returns the catalog through which an operator trims and deletes.
func (p *process) trimmer() catalog.Catalog {
	if !p.sim.cfg.prefixCursor {
		return p.catalog
	}
	return streamops.New(p.catalog, p.classes, nil).Trimmer()
}

// prefixMember is one life of a member. A pull without a response ends it, because that pull may still run.
type prefixMember struct {
	*httpClient
	name string
	// leaseEnd is a time until which its lease certainly lasts.
	leaseEnd time.Time
}

// certainLease leaves a margin for the renewals that a server omits.
const certainLease = streamops.MemberLease - 2*time.Second

// work lives as one member for some batches.
func (c *httpClient) work() {
	if c.turn == 0 {
		for formatlevel.Upgrade(c.p.ctx, c.p.catalog) != nil && c.pause(time.Second) {
		}
	}
	m := &prefixMember{httpClient: c, name: fmt.Sprintf("%s-%d", c.p.name, c.turn)}
	skip, waits := false, c.rng.IntN(4) > 0
	for range 2 + c.rng.IntN(12) {
		query := fmt.Sprintf("&limit=%d&skip_expired=%t", 1+c.rng.IntN(30), skip)
		if waits {
			query += "&wait=2s"
		}
		pull := c.p.sim.check.beginPull(m, skip)
		r := m.request("pull", query, "")
		code := c.outcome("prefix pull", &r, "trimmed", "unpublished-rows")
		if skip = code == "trimmed"; code != "fine" && !skip {
			return
		}
		if len(r.lines) > 1 && !m.handle(pull, &r) {
			return
		}
		if !c.pause(300 * time.Millisecond) {
			return
		}
	}
	r := m.request("leave", "", "")
	c.outcome("prefix leave", &r)
}

func (m *prefixMember) request(action, query, body string) reply {
	target := fmt.Sprintf("prefix-cursors/engine/%s?prefix=%s&member=%s%s", action, url.QueryEscape(m.p.sim.cfg.cursorPrefix()), m.name, query)
	header := http.Header{}
	if body != "" {
		header.Set("Content-Type", "application/json")
	}
	return m.send(http.MethodPost, target, body, header)
}

// handle processes a batch and acknowledges it. It reports whether the member lives on.
func (m *prefixMember) handle(b *prefixBatch, r *reply) bool {
	var end struct{ Ack string }
	lastLine := r.body[bytes.LastIndexByte(r.body[:len(r.body)-1], '\n')+1:]
	if err := json.Unmarshal(lastLine, &end); err != nil {
		m.p.sim.check.violated(ruleResponse, "%s: the last line of a pull: %v", m.name, err)
	}
	k := m.p.sim.check
	k.receivedBatch(b, r.lines[:len(r.lines)-1])
	switch m.rng.IntN(12) {
	case 0:
		m.p.hit("prefix member freezes")
		m.p.pause(m.p.ctx, 2*streamops.MemberLease)
	case 1, 2:
		m.p.hit("prefix member is slow")
		m.beat(m.p.ctx, 7)
	}
	acked := k.beginAck(b)
	for range 4 {
		ack := m.request("ack", "", fmt.Sprintf(`{"ack":%q}`, end.Ack))
		switch m.outcome("prefix ack", &ack, "reassigned") {
		case "fine":
			acked()
			return true
		case "reassigned":
			return true
		}
	}
	return false
}

func (m *prefixMember) beat(ctx context.Context, times int) {
	for ; times > 0 && m.p.pause(ctx, 2*time.Second); times-- {
		began := time.Now()
		r := m.request("heartbeat", "", "")
		if m.outcome("prefix heartbeat", &r) == "fine" {
			m.p.sim.check.renewed(m, began)
		}
	}
}
