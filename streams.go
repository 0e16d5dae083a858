package strandline

import (
	"context"
	"iter"
	"time"

	"github.com/strandline/strandline/client"
)

type (
	// ConsumeOptions name a cursor and limit what Consume reads.
	ConsumeOptions = client.ConsumeOptions
	// RetentionRule keeps the streams with a Prefix for an Age such as "7d".
	RetentionRule = client.RetentionRule
	// DeleteOptions make DeletePrefix a dry run or a purge.
	DeleteOptions = client.DeleteOptions
)

// Consume passes the rows after a durable cursor to handle in batches, and advances the cursor
// past each batch for which handle returns nil. Delivery is at least once. If rows expired
// before they were consumed, it fails with ErrTrimmed until the cursor is reset.
func (db *DB) Consume(ctx context.Context, stream string, o ConsumeOptions, handle func([]Row) error) error {
	return db.client.Consume(ctx, stream, o, handle)
}

// Cursors lists a stream's cursors with their lag, or those of all streams if stream is empty.
func (db *DB) Cursors(ctx context.Context, stream string) ([]client.Cursor, error) {
	return db.client.Cursors(ctx, stream)
}

// ResetCursor creates or moves a cursor so that it continues at "start", "end" or a position.
func (db *DB) ResetCursor(ctx context.Context, stream, name, to string) error {
	_, err := db.client.ResetCursor(ctx, stream, name, to)
	return err
}

// RemoveCursor deletes a cursor.
func (db *DB) RemoveCursor(ctx context.Context, stream, name string) error {
	return db.client.RemoveCursor(ctx, stream, name)
}

// SetRetention creates or replaces a rule. Rows that arrived longer ago than its age are
// permanently deleted, once a minute. The longest matching prefix applies.
func (db *DB) SetRetention(ctx context.Context, r RetentionRule) error {
	return db.client.SetRetention(ctx, r)
}

// PreviewRetention is a dry run of SetRetention, or of RemoveRetention if r.Age is empty.
func (db *DB) PreviewRetention(ctx context.Context, r RetentionRule) (client.Expiring, error) {
	return db.client.PreviewRetention(ctx, r)
}

// RetentionRules lists the rules by prefix.
func (db *DB) RetentionRules(ctx context.Context) ([]RetentionRule, error) {
	return db.client.RetentionRules(ctx)
}

// RemoveRetention removes the rule with exactly this prefix.
func (db *DB) RemoveRetention(ctx context.Context, prefix string) error {
	return db.client.RemoveRetention(ctx, prefix)
}

// Streams lists the streams with a name prefix, and their sizes. It covers rows in the bucket; see Flush.
func (db *DB) Streams(ctx context.Context, prefix string) iter.Seq2[client.StreamInfo, error] {
	return db.client.DescribeStreams(ctx, prefix)
}

// Delete permanently deletes a stream's rows. Later appends continue at higher positions.
func (db *DB) Delete(ctx context.Context, stream string) error {
	_, err := db.client.Delete(ctx, stream)
	return err
}

// DeletePrefix permanently deletes all streams whose name starts with prefix, and returns how many.
func (db *DB) DeletePrefix(ctx context.Context, prefix string, o DeleteOptions) (int, error) {
	deleted, err := db.client.DeletePrefix(ctx, prefix, o)
	return deleted.Streams, err
}

// TrimBefore permanently deletes a stream's rows up to the first whose timestamp is t or later.
func (db *DB) TrimBefore(ctx context.Context, stream string, t time.Time) error {
	_, err := db.client.TrimBefore(ctx, stream, t)
	return err
}
