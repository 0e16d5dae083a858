package client

import (
	"cmp"
	"slices"

	"github.com/strandline/strandline/segment"
)

const (
	// multiStreams is the server's limit for one request.
	multiStreams = 1000
	// headerCost is a stream's header line without the name.
	headerCost = 128
	// lineCost keeps a request of plain lines to half the server's row limit.
	lineCost = 8
	// envelopeCost is the most that an envelope adds to its fields in base64.
	envelopeCost = 128
)

// bodySize bounds a body in both encodings, because one row that needs an envelope decides for all.
type bodySize struct {
	asLines, asEnvelopes int
	needsEnvelopes       bool
}

func sizeOf(stream string, rows []segment.Row, o *AppendOptions) bodySize {
	header, data := headerCost+2*(len(stream)+len(o.Producer)+len(o.IfLast)), dataBytes(rows)
	return bodySize{
		asLines:        header + data + lineCost*len(rows),
		asEnvelopes:    header + data*4/3 + envelopeCost*len(rows),
		needsEnvelopes: o.ExactTimes || !allRaw(rows),
	}
}

func (p *pendingAppend) size() bodySize {
	if p.plannedSize != (bodySize{}) {
		return p.plannedSize
	}
	return sizeOf(p.to.stream, p.rows, &p.to.options)
}

// dataBytes counts payloads and transaction IDs.
func dataBytes(rows []segment.Row) (n int) {
	for i := range rows {
		n += len(rows[i].Payload) + len(rows[i].Txn)
	}
	return n
}

func (s bodySize) plus(t bodySize) bodySize {
	return bodySize{s.asLines + t.asLines, s.asEnvelopes + t.asEnvelopes, s.needsEnvelopes || t.needsEnvelopes}
}

func (s bodySize) bytes() int {
	if s.needsEnvelopes {
		return s.asEnvelopes
	}
	return s.asLines
}

// nextBatch takes enough appends for the concurrent requests, with at most multiStreams for any shard.
func (m *MultiAppender) nextBatch(todo []*pendingAppend) []*pendingAppend {
	todo = todo[:min(len(todo), multiPosts*multiStreams)]
	perShard, shards := map[segment.Shard]int{}, m.client.producers.shardCount()
	for i, p := range todo {
		shard := segment.ShardOf(p.to.stream, shards)
		if perShard[shard] == multiStreams {
			return todo[:i]
		}
		perShard[shard]++
	}
	return todo
}

// byOwner groups appends by their shards' owners, in order of shard. Each shard in a request
// costs the server an fsync.
func (m *MultiAppender) byOwner(appends []*pendingAppend) map[string][]*pendingAppend {
	groups, owners, shards := map[string][]*pendingAppend{}, map[segment.Shard]string{}, m.client.producers.shardCount()
	for _, p := range appends {
		p.shard = segment.ShardOf(p.to.stream, shards)
		owner, known := owners[p.shard]
		if !known {
			owner = m.client.ownerOf(shardPlace(p.shard, shards))
			owners[p.shard] = owner
		}
		groups[owner] = append(groups[owner], p)
	}
	for _, group := range groups {
		slices.SortFunc(group, func(p, q *pendingAppend) int { return cmp.Or(cmp.Compare(p.shard, q.shard), p.index-q.index) })
	}
	return groups
}

// nextRequest takes as many of the appends as fit one request, and at least one.
func nextRequest(appends []*pendingAppend) []*pendingAppend {
	appends = appends[:min(len(appends), multiStreams)]
	var size bodySize
	for i, p := range appends {
		p.plannedSize = p.size()
		if size = size.plus(p.plannedSize); i > 0 && size.bytes() > proxyBodyBytes {
			return appends[:i]
		}
	}
	return appends
}
