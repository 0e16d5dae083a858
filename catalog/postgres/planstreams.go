package postgres

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/internal/column"
	"github.com/strandline/strandline/segment"
)

// PlanStreams is Plan for many streams in as many round trips as for one. The plan of a stream that
// does not exist is zero.
func (d *DB) PlanStreams(ctx context.Context, requests []catalog.PlanRequest) (plans []catalog.Plan, err error) {
	err = d.read(ctx, "PlanStreams", func(t *tx) error {
		planners, err := t.planners(requests)
		if err == nil {
			err = t.takeRefs(planners, requests)
		}
		plans = make([]catalog.Plan, len(requests))
		for i, p := range planners {
			if p != nil {
				plans[i] = p.Done()
			}
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return plans, nil
}

// planners has nil for each stream that does not exist.
func (t *tx) planners(requests []catalog.PlanRequest) ([]*catalog.Planner, error) {
	names := make([][]byte, len(requests))
	for i, r := range requests {
		names[i] = []byte(r.Stream)
	}
	streams, lastShards, watermarks := map[string]catalog.Stream{}, map[string]segment.Shard{}, map[segment.Chain]segment.Seq{}
	settings := t.askSettings("")
	var epochs []catalog.Topology
	t.askTopologies(&epochs, "ORDER BY epoch")
	t.ask("SELECT "+column.Streams+", s.last_shard FROM stream s WHERE s.name = ANY($1::bytea[])", func(scan column.Scan) error {
		var shard int64
		s, err := scanStream(scan, &shard)
		streams[s.Name], lastShards[s.Name] = s, segment.Shard(shard)
		return err
	}, names)
	err := t.query("SELECT epoch, shard, watermark_seq FROM chain", func(scan column.Scan) error {
		var c segment.Chain
		var watermark segment.Seq
		err := scan(&c.Epoch, &c.Shard, &watermark)
		watermarks[c] = watermark
		return err
	})
	planners := make([]*catalog.Planner, len(requests))
	for i, r := range requests {
		s, exists := streams[r.Stream]
		if err != nil || !exists {
			continue
		}
		planners[i], err = catalog.NewPlanner(s, r, catalog.PageSize(r.Limit), func(e segment.Epoch) (segment.Pos, error) {
			c := segment.Chain{Epoch: e, Shard: lastShards[s.Name]}
			if top := catalog.EpochIn(epochs, e); top != nil && e != s.Last.Epoch {
				c.Shard = segment.ShardOf(s.Name, top.Shards)
			}
			if watermark, ok := watermarks[c]; ok {
				return catalog.EffectiveLiveFrom(s.LiveFrom, c, watermark), nil
			}
			return s.LiveFrom, nil
		})
		if err == nil {
			planners[i].TTL = settings.PlanTTL(t.now)
		}
	}
	return planners, err
}

// plannedForEach is the query planned for each element of its arrays.
const plannedForEach = `SELECT page.*, j.request
 FROM unnest($1::int8[], $2::int8[], $3::int8[], $4::int8[], $5::int8[], $6::int8[], $7::int8[]) j(request, id, from_epoch, from_seq, to_epoch, to_seq, most)
 LEFT JOIN LATERAL (SELECT epoch, first FROM ref WHERE stream = j.id AND (epoch, first) <= (j.from_epoch, j.from_seq) ORDER BY epoch DESC, first DESC LIMIT 1) b ON true
 CROSS JOIN LATERAL (` + selectRefs + `WHERE r.stream = j.id AND (r.epoch, r.first) >= (COALESCE(b.epoch, 0), COALESCE(b.first, 0))
 AND (r.epoch, r.first) <= (j.to_epoch, j.to_seq) AND (r.epoch, r.last) >= (j.from_epoch, j.from_seq) AND ` + notDead + `
 ORDER BY r.stream, r.epoch, r.first LIMIT j.most) page ORDER BY j.request, page.epoch, page.first`

func (t *tx) takeRefs(planners []*catalog.Planner, requests []catalog.PlanRequest) error {
	var a [7][]int64
	for i, p := range planners {
		if p == nil {
			continue
		}
		most := int64(catalog.PageSize(requests[i].Limit) + 1)
		for j, v := range []int64{int64(i), p.Stream.ID, int64(p.From.Epoch), column.Seq(p.From.Seq), int64(p.To.Epoch), column.Seq(p.To.Seq), most} {
			a[j] = append(a[j], v)
		}
	}
	return t.query(plannedForEach, func(scan column.Scan) error {
		var request int64
		l, err := scanRef(scan, &request)
		if err == nil {
			_, err = planners[request].Take(&l)
		}
		return err
	}, a[0], a[1], a[2], a[3], a[4], a[5], a[6])
}
