package client

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"

	"github.com/strandline/strandline/segment"
)

const multiPath = "/v1/rows"

// encodeAppends gives a multi-stream request its query and body.
func (c *Client) encodeAppends(q *call, appends []*pendingAppend) error {
	var size bodySize
	for _, p := range appends {
		size = size.plus(p.size())
	}
	b, err := c.body.encoded(c.compressFrom(), c.plain.Load(), func(dst []byte) (kind string, _ []byte) {
		dst = slices.Grow(dst, size.bytes())
		for _, p := range appends {
			dst = p.appendHeader(dst)
			kind, dst = encodeRowsAs(dst, p.rows, !size.needsEnvelopes, p.to.options.ExactTimes)
		}
		return kind, dst
	})
	if err != nil {
		return err
	}
	q.query = url.Values{}
	q.setRows(b, appends[0].to.options.Ack)
	if appends[0].later {
		q.query.Set("confirm", "later")
	}
	return nil
}

// appendHeader writes the line before the rows.
func (p *pendingAppend) appendHeader(dst []byte) []byte {
	dst = appendString(append(dst, `{"stream":`...), []byte(p.to.stream))
	dst = strconv.AppendInt(append(dst, `,"rows":`...), int64(len(p.rows)), 10)
	if p.to.producer != "" {
		dst = appendString(append(dst, `,"producer":`...), []byte(p.to.producer))
		dst = strconv.AppendUint(append(dst, `,"sequence":`...), p.to.sequence, 10)
	}
	if p.to.options.IfLast != "" {
		dst = appendString(append(dst, `,"if_last":`...), []byte(p.to.options.IfLast))
	}
	return append(dst, "}\n"...)
}

// recordResults gives each append its result or refusal, and learns the shards and their owners.
func (c *Client) recordResults(a *answer, appends []*pendingAppend) error {
	resp, err := a.multiResponse(appends)
	if err != nil {
		return err
	}
	if err := resp.check(a, appends); err != nil {
		return err
	}
	var epoch segment.Epoch
	served := shardSet{}
	for i, p := range appends {
		res := &resp.Results[i]
		if p.refusal = res.Error; res.Error != nil {
			res.Error.Server, res.Error.RetryAfter = a.server, retryAfter(a.header.Get("Retry-After"))
			p.uncertain = p.uncertain || res.Error.mayFollowWrite()
			continue
		}
		res.Repeated = res.Repeated && p.to.options.ReportRepeat && !p.uncertain
		p.result, p.unconfirmed = res.Appended, res.Pending
		epoch, served[segment.ShardOf(p.to.stream, resp.Shards)] = max(epoch, res.Epoch), struct{}{}
	}
	c.producers.learnShards(epoch, resp.Shards)
	for shard := range served {
		c.remember(shardPlace(shard, resp.Shards), a.server)
		c.tookRows(a.taker(), shard)
	}
	return nil
}

// check refuses a response that does not account for every append, such as a proxy's page.
func (resp *multiResponse) check(a *answer, appends []*pendingAppend) error {
	if len(resp.Results) != len(appends) || resp.Shards == 0 {
		return fmt.Errorf("%w: %s did not return a result for each stream: %.200q", ErrAnswer, a.server, a.body)
	}
	for i, p := range appends {
		res := &resp.Results[i]
		if res.Error == nil && (res.Stream != p.to.stream || !res.places(len(p.rows))) {
			return fmt.Errorf("%w: %s returned no position for stream %q", ErrAnswer, a.server, p.to.stream)
		}
	}
	return nil
}
