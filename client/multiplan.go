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

// multiRequest is the appends of one multi-stream request.
type multiRequest struct {
	owner   string
	appends []*pendingAppend
	size    bodySize
}

// bodySize bounds a body in both encodings, because one row that needs an envelope decides for all.
type bodySize struct {
	asLines, asEnvelopes int
	needsEnvelopes       bool
}

func sizeOf(p *pendingAppend) bodySize {
	header, data := headerCost+2*len(p.to.stream), 0
	for i := range p.rows {
		data += len(p.rows[i].Payload) + len(p.rows[i].Txn)
	}
	return bodySize{
		asLines:        header + data + lineCost*len(p.rows),
		asEnvelopes:    header + data*4/3 + envelopeCost*len(p.rows),
		needsEnvelopes: p.to.options.ExactTimes || !allRaw(p.rows),
	}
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
	perShard := map[segment.Shard]int{}
	for i, p := range todo {
		shard := segment.ShardOf(p.to.stream, m.shards)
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
	groups := map[string][]*pendingAppend{}
	for _, p := range appends {
		p.shard = segment.ShardOf(p.to.stream, m.shards)
		owner := m.owners[p.shard]
		groups[owner] = append(groups[owner], p)
	}
	for _, group := range groups {
		slices.SortFunc(group, func(p, q *pendingAppend) int { return cmp.Or(cmp.Compare(p.shard, q.shard), p.index-q.index) })
	}
	return groups
}

// nextRequest takes as many of the appends as fit one request, and at least one.
func nextRequest(owner string, appends []*pendingAppend) multiRequest {
	r := multiRequest{owner: owner}
	for i, p := range appends[:min(len(appends), multiStreams)] {
		size := r.size.plus(sizeOf(p))
		if i > 0 && size.bytes() > proxyBodyBytes {
			break
		}
		r.appends, r.size = appends[:i+1], size
	}
	return r
}
