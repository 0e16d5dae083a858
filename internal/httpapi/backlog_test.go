package httpapi

import (
	"fmt"
	"testing"

	"github.com/strandline/strandline/catalog"
	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/segment"
)

// pullPage pulls up to three rows without naming an epoch.
func (s *site) pullPage(c *sdk.Client, shard segment.Shard, name string) (page []sdk.Row) {
	s.t.Helper()
	for row, err := range c.Pull(s.t.Context(), segment.Chain{Shard: shard}, name, 3) {
		s.must(err)
		row.Row = row.Clone()
		page = append(page, row)
	}
	return page
}

func TestConsumersReadEveryEpochInOrder(t *testing.T) {
	const streams = 12
	for _, counts := range [][]uint32{{2, 4}, {4, 2}, {2, 3}, {4, 1, 4}} {
		t.Run(fmt.Sprint(counts), func(t *testing.T) {
			s, ctx := newSite(t, counts[0]), t.Context()
			c := clientOf(t, sdk.Config{}, s.serveWriter)
			lag := func(name string) (total int) {
				for shard := range segment.Shard(s.topo.Shards) {
					k, err := c.CreateConsumer(ctx, segment.Chain{Shard: shard}, name, "")
					s.must(err)
					total += int(k.Lag)
				}
				return total
			}
			lag("by-token")
			lag("by-seq")
			for epoch, shards := range counts {
				if epoch > 0 {
					s.reshard(shards)
				}
				for i := range streams {
					s.append(fmt.Sprint("s", i), fmt.Sprint(epoch))
				}
			}
			lag("created-late")
			for _, name := range []string{"by-token", "by-seq", "created-late"} {
				seen := map[string]int{}
				for left, before := streams*len(counts), 0; left > 0; {
					if got := lag(name); got != left || left == before {
						t.Fatalf("%s: lag %d with %d rows left, %d before the last round", name, got, left, before)
					}
					before = left
					// All shards pull before any acknowledges, as concurrent workers would.
					last := map[segment.Shard]string{}
					for shard := range segment.Shard(s.topo.Shards) {
						for _, row := range s.pullPage(c, shard, name) {
							if string(row.Payload) != fmt.Sprint(seen[row.Stream]) {
								t.Fatalf("%s: row %s of %s after %d rows", name, row.Payload, row.Stream, seen[row.Stream])
							}
							seen[row.Stream]++
							left--
							if last[shard] = row.Position(); name == "by-seq" {
								last[shard] = fmt.Sprint(uint64(row.Seq))
							}
						}
					}
					for shard, position := range last {
						for range 2 { // a retry must not apply to the next chain
							_, err := c.Ack(ctx, segment.Chain{Shard: shard}, name, position)
							s.must(err)
						}
					}
				}
			}
			if claims, err := catalog.AllState(ctx, s.cat, "drain/"); err != nil || len(claims) > 0 {
				t.Errorf("claims left: %v, %v", claims, err)
			}
		})
	}
}

func TestRemoveConsumerFromClosedEpochs(t *testing.T) {
	s, ctx, closed := newSite(t, 1), t.Context(), segment.Chain{Epoch: 1}
	c := clientOf(t, sdk.Config{}, s.serveWriter)
	s.append("a", "1")
	s.pullPage(c, 0, "c")
	s.pullPage(c, 0, "d")
	s.reshard(2)
	s.must(c.RemoveConsumer(ctx, closed, "d"))
	s.must(c.RemoveConsumer(ctx, segment.Chain{Shard: 0}, "c"))
	if page := s.pullPage(c, 1, "c"); len(page) != 1 {
		t.Errorf("the remaining shard got %d old rows, want 1", len(page))
	}
	s.must(c.RemoveConsumer(ctx, segment.Chain{Shard: 1}, "c"))
	if left, err := c.Consumers(ctx, closed); err != nil || len(left) > 0 {
		t.Errorf("left in the closed epoch: %v, %v", left, err)
	}
}

func TestPullPassesADeletedEpoch(t *testing.T) {
	s := newSite(t, 1)
	c := clientOf(t, sdk.Config{}, s.serveWriter)
	s.append("old", "1")
	s.reshard(1)
	s.append("new", "2")
	_, err := s.cat.DeleteStream(t.Context(), "old")
	s.must(err)
	if page := s.pullPage(c, 0, "c"); len(page) != 1 || page[0].Stream != "new" {
		t.Errorf("pulled %v", page)
	}
}
