package topic

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// Fields splits the Txn of a stored row into Kafka's fields and the transaction ID of a native append.
// Both share the row's bytes. Outside a partition the fields are nil, whatever Txn looks like.
func (c *PrefixCache) Fields(ctx context.Context, state catalog.StateStore, stream string, row segment.Row) (_ *segment.KafkaRecord, txn []byte, _ error) {
	r, numbered := FromRow(row)
	if !numbered || PrefixOf(stream) == "" {
		return nil, row.Txn, nil
	}
	prefix, err := c.Load(ctx, state)
	if err != nil || !prefix.Has(stream) {
		return nil, row.Txn, err
	}
	fields := &segment.KafkaRecord{Offset: r.Offset, Timestamp: r.Timestamp(), Key: r.Key, Tombstone: r.Value == nil}
	for _, h := range r.Headers {
		fields.Headers = append(fields.Headers, segment.KafkaHeader(h))
	}
	return fields, r.Txn, nil
}
