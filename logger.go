package strandline

import (
	"context"
	"log/slog"
)

// defaultLogger reports faults of background work, such as failing uploads, which no call returns.
func defaultLogger() *slog.Logger { return slog.New(warningsOnly{slog.Default().Handler()}) }

// warningsOnly keeps routine events out of the program's log.
type warningsOnly struct{ slog.Handler }

func (h warningsOnly) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn && h.Handler.Enabled(ctx, level)
}

func (h warningsOnly) WithAttrs(attrs []slog.Attr) slog.Handler {
	return warningsOnly{h.Handler.WithAttrs(attrs)}
}

func (h warningsOnly) WithGroup(name string) slog.Handler {
	return warningsOnly{h.Handler.WithGroup(name)}
}
