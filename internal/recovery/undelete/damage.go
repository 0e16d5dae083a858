package undelete

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/segment"
)

func corruptRows(snapshot string, cause error) error {
	return fmt.Errorf("%w: snapshot %s has unreadable rows; delete the unfinished copy if there is one, and choose another snapshot that passes strandline backup verify --deep\nCause: %w",
		backup.ErrDamaged, snapshot, cause)
}

func isDamage(err error) bool { return topics.Unreadable(err) || segment.IsStructural(err) }

// damageWatch takes damage out of the log of the snapshot's server. Kafka's protocol reports damage as a storage
// error, which clients retry, so only the log shows that waiting cannot help.
type damageWatch struct {
	slog.Handler
	found func(error)
}

func (damageWatch) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelWarn }

func (w damageWatch) Handle(ctx context.Context, r slog.Record) error {
	for attr := range r.Attrs {
		err, isError := attr.Value.Any().(error)
		if isError && isDamage(err) {
			w.found(err)
			return nil
		}
	}
	if !w.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return w.Handler.Handle(ctx, r)
}
