package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/strandline/strandline/segment"
)

const multiPath = "/v1/rows"

// post sends one multi-stream request and returns the appends that belong to another owner.
// Those that it leaves without a result, such as a lone one, are for single-stream requests.
func (m *MultiAppender) post(ctx context.Context, r multiRequest) (moved []*pendingAppend, _ error) {
	owner, appends := r.owner, r.appends
	if len(appends) == 1 {
		return nil, nil
	}
	q, err := m.request(r)
	if err != nil {
		return nil, err
	}
	if q.place = place("appends/" + owner); owner != "" {
		m.client.remember(q.place, owner)
	}
	a, err := m.client.do(ctx, q)
	for _, p := range appends {
		p.uncertain = p.uncertain || errors.Is(err, ErrUnknown) || err == nil && a.uncertain
	}
	if p, ok := errors.AsType[*Problem](err); ok && p.Status == http.StatusRequestEntityTooLarge && ctx.Err() == nil {
		return nil, nil // a proxy's limit
	}
	if err != nil {
		return nil, err
	}
	if moved, err = m.record(a, appends); err != nil {
		for _, p := range appends {
			p.uncertain = true // the call may return another request's error
		}
		return nil, fmt.Errorf("%s: %w: %w", q.op, ErrUnknown, err)
	}
	return moved, nil
}

func (m *MultiAppender) request(r multiRequest) (*call, error) {
	c, exact := m.client, m.options.ExactTimes
	appends, raw := r.appends, !r.size.needsEnvelopes
	b, err := c.body.encoded(c.compressFrom(), c.plain.Load(), func(dst []byte) (kind string, _ []byte) {
		dst = slices.Grow(dst, r.size.bytes())
		for _, p := range appends {
			dst = p.appendHeader(dst)
			kind, dst = encodeRowsAs(dst, p.rows, raw, exact)
		}
		return kind, dst
	})
	if err != nil {
		return nil, err
	}
	q := &call{op: fmt.Sprintf("append to %d streams", len(appends)), method: http.MethodPost, path: multiPath, query: url.Values{}, repeat: true}
	q.setRows(b, m.options.Ack)
	if appends[0].later {
		q.query.Set("confirm", "later")
	}
	return q, nil
}

// appendHeader writes the line before the rows.
func (p *pendingAppend) appendHeader(dst []byte) []byte {
	dst = appendString(append(dst, `{"stream":`...), []byte(p.to.stream))
	dst = strconv.AppendInt(append(dst, `,"rows":`...), int64(len(p.rows)), 10)
	dst = append(append(dst, `,"producer":"`...), p.to.producer...)
	dst = strconv.AppendUint(append(dst, `","sequence":`...), p.to.sequence, 10)
	return append(dst, "}\n"...)
}

// record stores a response's results and learns the shards' owners from it.
func (m *MultiAppender) record(a *answer, appends []*pendingAppend) (moved []*pendingAppend, _ error) {
	resp, err := a.multiResponse(len(appends))
	if err != nil {
		return nil, err
	}
	if len(resp.Results) != len(appends) || resp.Shards == 0 {
		return nil, fmt.Errorf("%w: %s did not return a result for each stream: %.200q", ErrAnswer, a.server, a.body)
	}
	by := a.taker()
	m.mu.Lock()
	defer m.mu.Unlock()
	if resp.Shards != m.shards {
		m.shards = resp.Shards
		clear(m.owners)
	}
	for i, p := range appends {
		shard := segment.ShardOf(p.to.stream, m.shards)
		switch res := &resp.Results[i]; {
		case res.Error == nil && (res.Stream != p.to.stream || !res.places(len(p.rows))):
			return nil, fmt.Errorf("%w: %s returned no position for stream %q", ErrAnswer, a.server, p.to.stream)
		case res.Error == nil:
			res.Repeated = false // only this call can have used the sequence
			p.result, p.unconfirmed, m.owners[shard] = res.Appended, res.Pending, a.server
			m.client.tookRows(by, shard)
		case errors.Is(res.Error, ErrNotOwner):
			delete(m.owners, shard)
			if owner, err := trusted(res.Error.Owner, a.server); err == nil {
				m.owners[shard], moved = owner, append(moved, p)
			}
		case res.Error.Status >= http.StatusInternalServerError && !res.Error.wroteNothing():
			p.uncertain = true
		}
	}
	return moved, nil
}
