package postgres

import (
	"cmp"
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/segment"
)

// LiveStreams pages by name through the streams with a prefix that have a live row.
func (d *DB) LiveStreams(ctx context.Context, prefix, after string, limit int) (out []catalog.Stream, err error) {
	err = d.read(ctx, "LiveStreams", func(t *tx) error {
		out = nil
		t.ask("SELECT "+column.Streams+" FROM stream s WHERE s.name >= $1 AND s.name < $2 AND s.name <> $3 AND "+column.StreamIsLive+" ORDER BY s.name LIMIT $4",
			func(scan column.Scan) error {
				s, err := scanStream(scan)
				out = append(out, s)
				return err
			}, []byte(max(prefix, after)), []byte(column.PrefixEnd(prefix)), []byte(after), int64(catalog.PageSize(limit)))
		return nil
	})
	return out, err
}

// WalkStreams is WalkStream for distinct streams in one round trip. It omits those that do not exist.
func (d *DB) WalkStreams(ctx context.Context, ids []int64, limit int) (pages map[int64]catalog.WalkPage, err error) {
	n := catalog.PageSize(limit)
	err = d.read(ctx, "WalkStreams", func(t *tx) error {
		pages = make(map[int64]catalog.WalkPage, len(ids))
		t.askKinds("WalkStreams")
		t.ask("SELECT "+column.Streams+`, s.last_shard,
 COALESCE((SELECT c.watermark_seq FROM chain c WHERE c.epoch = s.last_epoch AND c.shard = s.last_shard), 0)
 FROM stream s WHERE s.id = ANY($1::int8[])`, func(scan column.Scan) error {
			var shard, watermark int64
			s, err := scanStream(scan, &shard, &watermark)
			chain := segment.Chain{Epoch: s.Last.Epoch, Shard: segment.Shard(shard)}
			pages[s.ID] = catalog.WalkPage{Stream: s, LiveFrom: catalog.EffectiveLiveFrom(s.LiveFrom, chain, segment.Seq(watermark))}
			return err
		}, ids)
		ended := map[int64]bool{}
		t.ask("SELECT page.* FROM unnest($1::int8[]) j(id) CROSS JOIN LATERAL ("+selectRefs+
			"WHERE r.stream = j.id ORDER BY r.stream, r.epoch, r.first LIMIT $2) page ORDER BY page.stream, page.epoch, page.first", func(scan column.Scan) error {
			l, err := scanRef(scan)
			if page, ok := pages[l.StreamID]; err == nil && ok && !ended[l.StreamID] {
				ended[l.StreamID] = page.Take(&l, n)
				pages[l.StreamID] = page
			}
			return err
		}, ids, int64(n+1))
		return t.flush()
	})
	if err != nil {
		return nil, err
	}
	return pages, nil
}

// ResolveTeardowns is Resolve for many teardown markers in one transaction.
func (d *DB) ResolveTeardowns(ctx context.Context, markers []catalog.MarkerRef) error {
	if err := column.CheckTeardowns(markers); err != nil {
		return err
	}
	var ids []string
	var versions []int64
	// In the order in which armAll locks them.
	for _, m := range slices.SortedFunc(slices.Values(markers), func(a, b catalog.MarkerRef) int { return cmp.Compare(a.ID, b.ID) }) {
		ids, versions = append(ids, plain(m.ID)), append(versions, m.Version)
	}
	return d.write(ctx, "ResolveTeardowns", func(t *tx) error {
		const given = " unnest($1::text[], $2::int8[]) j(id, version) WHERE m.duty = 'teardown' AND m.id = j.id"
		t.exec("DELETE FROM marker m USING"+given+" AND m.version = j.version", ids, versions)
		t.exec("UPDATE marker m SET lease_owner = '', lease_end = 0, attempts = 0, last_error = '' FROM"+given+" AND m.lease_version = j.version AND m.version <> j.version", ids, versions)
		return nil
	})
}

// AuditAll is Audit for many events in one transaction.
func (d *DB) AuditAll(ctx context.Context, events []catalog.AuditRow) error {
	if len(events) == 0 {
		return nil
	}
	var kinds, subjects, details []string
	for _, e := range events {
		kinds, subjects, details = append(kinds, plain(e.Kind)), append(subjects, plain(e.Subject)), append(details, plain(e.Detail))
	}
	return d.write(ctx, "AuditAll", func(t *tx) error {
		err := t.know()
		times := make([]int64, len(events))
		for i, e := range events {
			times[i] = column.Nanos(cmp.Or(e.Time, t.now))
		}
		t.exec("INSERT INTO audit (at, kind, subject, detail) SELECT * FROM unnest($1::int8[], $2::text[], $3::text[], $4::text[])", times, kinds, subjects, details)
		t.expireEvents(len(events))
		return err
	})
}
