package broker

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/streams/erasure"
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
