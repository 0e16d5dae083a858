package cli

import (
	"log/slog"

	"github.com/strandline/strandline/internal/base/latency"
)

// explainTimeout names the slow dependency, if the command uses the catalog or the bucket itself.
func (a *app) explainTimeout(err error) error {
	opening := a.opening.Load()
	if opening == nil {
		return err
	}
	return latency.Explain(err, opening.Node().Latency)
}

// explainLogged applies explainTimeout to every error in the log.
func (a *app) explainLogged(_ []string, attr slog.Attr) slog.Attr {
	if attr.Value.Kind() != slog.KindAny {
		return attr
	}
	if err, ok := attr.Value.Any().(error); ok {
		attr.Value = slog.AnyValue(a.explainTimeout(err))
	}
	return attr
}
