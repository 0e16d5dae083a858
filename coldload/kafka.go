package coldload

import (
	"context"

	"github.com/strandline/strandline/segment"
)

// Kafka returns the offset, key and headers of a row that this Reader yielded, or nil if the stream is
// not a topic's partition. The result shares the row's bytes, so pass row.Clone() to keep it. The
// first call for a partition queries the catalog.
func (r *Reader) Kafka(ctx context.Context, stream string, row segment.Row) (*segment.KafkaRecord, error) {
	fields, _, err := r.topicPrefix.Fields(ctx, r.catalog, stream, row)
	return fields, err
}
