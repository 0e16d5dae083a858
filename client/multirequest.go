package client

import (
	"slices"
	"strconv"

	"github.com/strandline/strandline/segment"
)

const multiPath = "/v1/rows"

// uniqueHeader promises that no sequence of the request is ever used for other rows. The server then stores no
// digests, which would take a tenth of the log for small rows.
const uniqueHeader = "Strandline-Unique-Sequences"

// encodeAppends gives a multi-stream request its query and body.
func (c *Client) encodeAppends(q *call, appends []*pendingAppend) error {
	var size bodySize
	allPooled := true
	for _, p := range appends {
		size, allPooled = size.plus(p.size()), allPooled && p.source == fromPool
	}
	b, err := c.body.encoded(c.compressFrom(), c.plain.Load(), func(dst []byte) (kind string, _ []byte) {
		dst = slices.Grow(dst, size.bytes())
		for _, p := range appends {
			dst = p.appendHeader(dst)
			kind, dst = encodeRowsAs(dst, p.rows, !size.needsEnvelopes, p.options.ExactTimes)
		}
		return kind, dst
	})
	if err != nil {
		return err
	}
	q.setRows(b, appends[0])
	q.header.Set("Accept", acceptResults)
	if allPooled {
		q.header.Set(uniqueHeader, "true")
	}
	return nil
}

// appendHeader writes the line before the rows.
func (p *pendingAppend) appendHeader(dst []byte) []byte {
	dst = appendString(append(dst, `{"stream":`...), []byte(p.stream))
	dst = strconv.AppendInt(append(dst, `,"rows":`...), int64(len(p.rows)), 10)
	if p.producer.Name != "" {
		dst = appendString(append(dst, `,"producer":`...), []byte(p.producer.Name))
		dst = strconv.AppendUint(append(dst, `,"sequence":`...), p.producer.Sequence, 10)
	}
	if p.options.IfLast != "" {
		dst = appendString(append(dst, `,"if_last":`...), []byte(p.options.IfLast))
	}
	return append(dst, "}\n"...)
}

// recordResults gives each append its result or refusal, and learns the shards and their owners.
func (c *Client) recordResults(a *answer, appends []*pendingAppend) error {
	shards, err := a.readResults(appends)
	if err != nil {
		return err
	}
	var epoch segment.Epoch
	served := shardSet{}
	for _, p := range appends {
		if p.refusal == nil {
			epoch, served[segment.ShardOf(p.stream, shards)] = max(epoch, p.result.Epoch), struct{}{}
		}
	}
	c.shards.learn(epoch, shards)
	for shard := range served {
		c.remember(shardPlace(shard, shards), a.server)
		c.tookRows(a.taker(), shard)
	}
	return nil
}
