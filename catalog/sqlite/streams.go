package sqlite

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/segment"
)

func scanStream(scan column.Scan, more ...any) (catalog.Stream, error) {
	var name string
	s, err := column.Stream(scan, &name, more...)
	s.Name = name
	return s, err
}

func (t *tx) Stream(name string) (catalog.Stream, segment.Pos, error) {
	return t.streamBy("s.name = ?", name)
}

func (t *tx) StreamByID(id int64) (catalog.Stream, segment.Pos, error) {
	return t.streamBy("s.id = ?", id)
}

// streamBy reads one stream by a condition, and the effective live_from that its
// newest chain gives it.
func (t *tx) streamBy(where string, arg any) (s catalog.Stream, live segment.Pos, err error) {
	found := false
	err = t.query("SELECT "+column.Streams+`, s.last_shard,
 COALESCE((SELECT c.watermark_seq FROM chain c WHERE c.epoch = s.last_epoch AND c.shard = s.last_shard), 0) FROM stream s WHERE `+where,
		func(scan column.Scan) (err error) {
			found = true
			var shard, watermark int64
			s, err = scanStream(scan, &shard, &watermark)
			live = catalog.EffectiveLiveFrom(s.LiveFrom, segment.Chain{Epoch: s.Last.Epoch, Shard: segment.Shard(shard)}, segment.Seq(watermark))
			return err
		}, arg)
	if err == nil && !found {
		err = fmt.Errorf("%w: stream %v", catalog.ErrNotFound, arg)
	}
	return s, live, err
}

func (t *tx) StreamsNamed(names []string) (map[string]*catalog.Stream, error) {
	set, err := column.JSON(names)
	if err != nil {
		return nil, err
	}
	found := make(map[string]*catalog.Stream, len(names))
	err = t.query("SELECT "+column.Streams+" FROM json_each(?) j CROSS JOIN stream s ON s.name = j.value", func(scan column.Scan) error {
		s, err := scanStream(scan)
		found[s.Name] = &s
		return err
	}, set)
	return found, err
}

func (t *tx) StreamsOfKey(k segment.Key) (ids []int64, err error) {
	where, arg := "name = ?", k.Stream
	if k.Stream == "" {
		where, arg = "hash = ? AND hash <> ''", k.StreamHash
	}
	err = t.query("SELECT id, name FROM stream WHERE "+where, func(scan column.Scan) error {
		var id int64
		var name string
		err := scan(&id, &name)
		if k.IsOf(name) {
			ids = append(ids, id)
		}
		return err
	}, arg)
	return ids, err
}

func (t *tx) LiveFroms(runs []catalog.Run) (out []segment.Pos, found int, err error) {
	rows := make([][3]int64, len(runs))
	for i := range runs {
		n := &runs[i].New
		rows[i] = [3]int64{n.StreamID, int64(n.Epoch), int64(n.Shard)}
	}
	set, err := column.JSON(rows)
	if err != nil {
		return nil, 0, err
	}
	out = make([]segment.Pos, len(runs))
	err = t.query(`SELECT j.key, s.live_epoch, s.live_seq, c.watermark_seq FROM json_each(?) j CROSS JOIN stream s ON s.id = j.value ->> 0
 CROSS JOIN chain c ON c.epoch = j.value ->> 1 AND c.shard = j.value ->> 2`, func(scan column.Scan) error {
		var i int
		var p segment.Pos
		var watermark segment.Seq
		if err := scan(&i, &p.Epoch, &p.Seq, &watermark); err != nil {
			return err
		}
		found++
		out[i] = catalog.EffectiveLiveFrom(p, runs[i].New.Chain, watermark)
		return nil
	}, set)
	return out, found, err
}

func (t *tx) LastStreamID() (id int64, err error) {
	_, err = t.one(lastStreamID, nil, &id)
	return id, err
}

func (t *tx) InsertStreams(streams []*catalog.Stream, shard segment.Shard) error {
	const (
		insert    = "INSERT OR FAIL INTO stream (id, name, live_epoch, live_seq, last_epoch, last_seq, last_shard, deleted, created, hash) VALUES "
		values    = "(?,?,0,0,?,?,?,0,?,?)"
		perInsert = 25
	)
	var args []any
	for batch := range slices.Chunk(streams, perInsert) {
		args = args[:0]
		for _, s := range batch {
			hash, err := catalog.StreamHash(s.Name)
			if err != nil {
				return err
			}
			args = append(args, s.ID, s.Name, int64(s.Last.Epoch), int64(s.Last.Seq), int64(shard), column.Nanos(s.Created), hash)
		}
		if err := t.exec(insert+values+strings.Repeat(","+values, len(batch)-1), args...); err != nil {
			return err
		}
	}
	return nil
}

func (t *tx) PutTips(streams []*catalog.Stream, shard segment.Shard) error {
	if len(streams) == 0 {
		return nil
	}
	rows := make([][4]int64, len(streams))
	for i, s := range streams {
		deleted := int64(0)
		if s.Deleted {
			deleted = 1
		}
		rows[i] = [4]int64{s.ID, int64(s.Last.Epoch), int64(s.Last.Seq), deleted}
	}
	slices.SortFunc(rows, func(x, y [4]int64) int { return cmp.Compare(x[0], y[0]) })
	set, err := column.JSON(rows)
	if err != nil {
		return err
	}
	return t.exec(`UPDATE OR FAIL stream SET last_epoch = n.epoch, last_seq = n.seq, last_shard = ?2, deleted = n.deleted
 FROM (SELECT j.value ->> 0 AS id, j.value ->> 1 AS epoch, j.value ->> 2 AS seq, j.value ->> 3 AS deleted FROM json_each(?1) j) n
 WHERE stream.id = n.id`, set, shard)
}

func (t *tx) PutLiveFrom(s *catalog.Stream) error {
	return t.exec("UPDATE stream SET live_epoch = ?, live_seq = ?, deleted = ? WHERE id = ?", int64(s.LiveFrom.Epoch), int64(s.LiveFrom.Seq), s.Deleted, s.ID)
}
