package broker

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/internal/streams/erasure"
)

const (
	// searchedEvents bounds the time that a purge spends on finding earlier deletes. Older ones keep their dates.
	searchedEvents = 10_000
	// maxEarlierDeletes leaves most of a receipt's links for the events of its own requests.
	maxEarlierDeletes = 64
)

// noteLastEvent precedes the first attempt at the delete.
func (r *receiptRun) noteLastEvent(ctx context.Context) error {
	if r.lastEvent != nil {
		return nil
	}
	last, err := streambatch.LastEvent(ctx, r.session.catalog)
	if err != nil {
		return err
	}
	r.lastEvent = &last
	return nil
}

// findEarlierDeletes finds the deletes without a purge whose streams are all among the request's.
// It precedes the delete, which can erase the names from their events.
func (r *receiptRun) findEarlierDeletes(ctx context.Context) error {
	if len(r.earlierDeletes) > 0 {
		return nil
	}
	cat := r.session.catalog
	topics, err := topic.LoadPrefix(ctx, cat)
	if err != nil {
		return err
	}
	searched := 0
	err = health.EachEvent(ctx, cat, *r.lastEvent+1, catalog.MaxPage, func(e catalog.AuditRow) (more bool) {
		if d, ok := deleteOf(e); ok && !d.Purge && r.covers(&d, topics) {
			r.earlierDeletes = append(r.earlierDeletes, e.Time.UnixNano())
		}
		searched++
		return searched < searchedEvents && len(r.earlierDeletes) < maxEarlierDeletes
	})
	if err != nil {
		return fmt.Errorf("search the events for earlier deletes: %w", err)
	}
	return nil
}

func (r *receiptRun) covers(d *ListedDelete, topics topic.Prefix) bool {
	streams, named := d.streams(topics)
	if !named {
		return false
	}
	if r.purge.Stream != "" {
		return streamSet{name: r.purge.Stream}.contains(streams)
	}
	return slices.ContainsFunc(r.purge.Prefixes, func(prefix string) bool { return streamSet{prefix, true}.contains(streams) })
}

// linkEvents adds the request's events to its receipt while they still have their names. It reads
// them from the catalog, because other writers record their own parts of a prefix delete.
func (r *receiptRun) linkEvents(ctx context.Context) (err error) {
	cat := r.session.catalog
	var topics topic.Prefix
	if r.purge.Kind == erasure.KindTopic {
		if topics, err = topic.LoadPrefix(ctx, cat); err != nil {
			return err
		}
	}
	for after := *r.lastEvent; ; {
		page, err := cat.AuditRows(ctx, after, catalog.MaxPage)
		if err != nil {
			return fmt.Errorf("search for the events of the purge: %w", err)
		}
		for _, e := range page {
			after = e.Seq
			if d, ok := deleteOf(e); ok && r.isOwn(&d, topics) {
				r.receipt.LinkEvents(e.Time.UnixNano())
			}
		}
		if len(page) < catalog.MaxPage {
			return nil
		}
	}
}

func (r *receiptRun) isOwn(d *ListedDelete, topics topic.Prefix) bool {
	streams, named := d.streams(topics)
	if !named || !d.Purge || d.receiptKind() != r.purge.Kind || d.By != r.receipt.RequestedBy {
		return false
	}
	if streams.isPrefix {
		return slices.Contains(r.purge.Prefixes, streams.name)
	}
	return streams.name == r.purge.Stream
}
