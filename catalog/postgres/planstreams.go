package postgres

import (
	"context"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/segment"
)

// PlanStreams is Plan for many streams in a fixed number of round trips. The plan of a stream that
// does not exist is zero.
func (d *DB) PlanStreams(ctx context.Context, requests []catalog.PlanRequest) (plans []catalog.Plan, err error) {
	err = d.read(ctx, "PlanStreams", func(t *tx) error {
		watermarks := map[segment.Chain]segment.Seq{}
		planners, err := t.planners(requests, watermarks)
		if err == nil {
			err = t.takeRefs(planners, requests, watermarks)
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

// planners has nil for each stream that does not exist. It adds every chain to watermarks.
func (t *tx) planners(requests []catalog.PlanRequest, watermarks map[segment.Chain]segment.Seq) ([]*catalog.Planner, error) {
	names := make([][]byte, len(requests))
	for i, r := range requests {
		names[i] = []byte(r.Stream)
	}
	streams, lastShards := make(map[string]catalog.Stream, len(names)), make(map[string]segment.Shard, len(names))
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

// plannedForEach selects the same refs as planned, for each element of its arrays. A replay can need
// a ref per record, so it joins nothing and returns one array per stream. $8 is the highest watermark.
const plannedForEach = `SELECT j.request, ARRAY(
 SELECT ARRAY[r.object, r.epoch, r.shard, r.first, r.last, r.prev_epoch, r.prev_seq,
  r.chunks, r.off, r.stored, r.raw, r.codec, r.crc, r.sum, r.rows, r.row_sum, r.bytes, r.min_time, r.max_time]
 FROM ref r WHERE r.stream = j.id AND (r.epoch, r.first) >= (COALESCE(b.epoch, 0), COALESCE(b.first, 0))
 AND (r.epoch, r.first) <= (j.to_epoch, j.to_seq) AND (r.epoch, r.last) >= (j.from_epoch, j.from_seq)
 AND (r.last > $8::int8 OR r.last > COALESCE((SELECT c.watermark_seq FROM chain c WHERE c.epoch = r.epoch AND c.shard = r.shard), -1))
 ORDER BY r.stream, r.epoch, r.first LIMIT j.most)
 FROM unnest($1::int8[], $2::int8[], $3::int8[], $4::int8[], $5::int8[], $6::int8[], $7::int8[]) j(request, id, from_epoch, from_seq, to_epoch, to_seq, most)
 LEFT JOIN LATERAL (SELECT epoch, first FROM ref WHERE stream = j.id AND (epoch, first) <= (j.from_epoch, j.from_seq) ORDER BY epoch DESC, first DESC LIMIT 1) b ON true`

// plannedNumbers is how many numbers plannedForEach returns for a ref.
const plannedNumbers = 19

func (t *tx) takeRefs(planners []*catalog.Planner, requests []catalog.PlanRequest, watermarks map[segment.Chain]segment.Seq) error {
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
	var highest segment.Seq
	for _, seq := range watermarks {
		highest = max(highest, seq)
	}
	byObject := map[int64][]*catalog.Ref{}
	err := t.query(plannedForEach, func(scan column.Scan) error {
		var request int64
		var numbers pgtype.FlatArray[int64]
		if err := scan(&request, &numbers); err != nil {
			return err
		}
		return takeNumbers(planners[request], numbers, watermarks, byObject)
	}, a[0], a[1], a[2], a[3], a[4], a[5], a[6], column.Seq(highest))
	if err != nil || len(byObject) == 0 {
		return err
	}
	return t.describeObjects(byObject)
}

// takeNumbers gives a planner its result of plannedForEach, and adds the refs that it takes to byObject.
func takeNumbers(p *catalog.Planner, numbers []int64, watermarks map[segment.Chain]segment.Seq, byObject map[int64][]*catalog.Ref) error {
	p.Refs = slices.Grow(p.Refs, len(numbers)/plannedNumbers) // so that the pointers stay valid
	l := catalog.LiveRef{Ref: catalog.Ref{Stream: p.Stream.Name}}
	for row := range slices.Chunk(numbers, plannedNumbers) {
		object, columns := row[0], [21]int64{p.Stream.ID}
		copy(columns[1:], row[1:7])
		copy(columns[9:], row[7:]) // after the object's revision and generation
		column.SetRefNumbers(&l.Ref, &columns)
		watermark, exists := watermarks[l.Chain]
		if !exists {
			return column.DanglingRef(&l.Ref)
		}
		l.LiveFrom = catalog.EffectiveLiveFrom(p.Stream.LiveFrom, l.Chain, watermark)
		n := len(p.Refs)
		if _, err := p.Take(&l); err != nil {
			return err
		}
		if len(p.Refs) > n {
			byObject[object] = append(byObject[object], &p.Refs[n])
		}
	}
	return nil
}

// describeObjects completes refs with their objects' columns. It empties byObject.
func (t *tx) describeObjects(byObject map[int64][]*catalog.Ref) error {
	err := t.queryLast("SELECT id, key, kind, class, revision, generation FROM object WHERE id = ANY($1::int8[])", func(scan column.Scan) error {
		var id, revision, generation int64
		var key, kind, class string
		if err := scan(&id, &key, &kind, &class, &revision, &generation); err != nil {
			return err
		}
		for _, r := range byObject[id] {
			r.Key, r.Kind, r.Class = key, catalog.RefKind(kind), segment.Class(class)
			r.Revision, r.Generation = int32(revision), uint32(generation)
		}
		delete(byObject, id)
		return nil
	}, slices.Sorted(maps.Keys(byObject)))
	if err != nil {
		return err
	}
	for _, refs := range byObject {
		return column.DanglingRef(refs[0])
	}
	return nil
}
