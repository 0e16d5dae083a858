package groups

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/service/access"
	"github.com/strandline/strandline/internal/state/topic"
)

// measureAtOnce bounds the partitions whose ends are looked up in parallel.
const measureAtOnce = 8

// LagQuery selects the offsets of groups.
type LagQuery struct {
	Stream string // one partition; empty selects all
	After  string // from the previous page
	Limit  int    // of pairs of group and topic
}

// Lag is a group's progress in one topic.
type Lag struct {
	Group string `json:"group"`
	Topic string `json:"topic"`
	// Members is the count after the group's last rebalance.
	Members    int            `json:"members"`
	Partitions []PartitionLag `json:"partitions"`
	Updated    time.Time      `json:"updated"`
}

// PartitionLag is a committed offset with the number of records from it on.
type PartitionLag struct {
	Partition int32  `json:"partition"`
	Stream    string `json:"stream"`
	Offset    int64  `json:"offset"`
	// Lag is nil if the partition's end cannot be read, which must not hide the other groups.
	Lag *int64 `json:"lag,omitempty"`
}

// GroupLags returns a page of offsets by group and topic, and q.After for the next page. It works
// in every process, and filters before it pages, as Cursors does.
func (s *Session) GroupLags(ctx context.Context, q LagQuery) (out []Lag, next string, _ error) {
	r, err := s.caller.Rights(access.View)
	if err == nil && q.Stream != "" {
		err = s.caller.CheckStream(r, access.View, q.Stream)
	}
	if err != nil {
		return nil, "", err
	}
	prefix, err := s.broker.TopicPrefix(ctx)
	if out = []Lag{}; err != nil || prefix == "" || q.Stream != "" && !prefix.Has(q.Stream) {
		return out, "", err
	}
	defined, err := s.topics.Definitions(ctx)
	if err != nil {
		return nil, "", err
	}
	last := ""
	err = s.eachOffsets(ctx, topic.CommitKeys, topic.AfterCommitPages(topic.CommitKeys+q.After), func(l listedOffsets) (bool, error) {
		if !r.Cursors.Has(l.group) {
			return true, nil
		}
		o, err := l.in(defined[l.topic])
		lag := Lag{Group: l.group, Topic: l.topic, Updated: o.updated.UTC()}
		for _, index := range slices.Sorted(maps.Keys(o.Partitions)) {
			if stream := prefix.Stream(l.topic, index); r.Streams.Has(stream) && (q.Stream == "" || q.Stream == stream) {
				lag.Partitions = append(lag.Partitions, PartitionLag{Partition: index, Stream: stream, Offset: o.Partitions[index].Offset})
			}
		}
		switch {
		case lag.Partitions == nil:
		case len(out) == catalog.PageSize(q.Limit):
			next = last
		default:
			out, last = append(out, lag), strings.TrimPrefix(o.key, topic.CommitKeys)
		}
		return next == "", err
	})
	if err != nil {
		return nil, "", err
	}
	return out, next, s.measureGroups(ctx, prefix, out)
}

// measureGroups finds each partition's end once. For a partition that another process is appending
// to, that reads the bucket.
func (c *Coordinator) measureGroups(ctx context.Context, prefix topic.Prefix, lags []Lag) (err error) {
	var head groupHead
	byStream := map[string][]*PartitionLag{}
	for i := range lags {
		g := &lags[i]
		if head.name != g.Group {
			if head, err = c.readHead(ctx, g.Group); err != nil && !errors.Is(err, ErrNoGroup) {
				return err
			}
		}
		g.Members = head.Members
		for j, p := range g.Partitions {
			byStream[p.Stream] = append(byStream[p.Stream], &g.Partitions[j])
		}
	}
	var reads errgroup.Group
	reads.SetLimit(measureAtOnce)
	for stream, partitions := range byStream {
		reads.Go(func() error {
			if end, err := c.topics.PartitionEnd(ctx, prefix, stream); err == nil {
				name, _, _ := prefix.Parse(stream)
				for _, p := range partitions {
					if lag, err := topic.Lag(ctx, c.broker.State(), name, p.Offset, end); err == nil {
						p.Lag = &lag
					}
				}
			}
			return context.Cause(ctx)
		})
	}
	return reads.Wait()
}
