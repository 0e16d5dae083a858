package client

import (
	"cmp"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
)

// maxEpochWarnings bounds the log lines and memory of a program that reads many streams.
const maxEpochWarnings = 100

// logEpochWarnings is the default of Config.OnEpochWarning.
func logEpochWarnings(log *slog.Logger) func(op, warning string) {
	var logged sync.Map
	var count atomic.Int32
	return func(op, warning string) {
		if count.Load() >= maxEpochWarnings {
			return
		}
		if _, repeated := logged.LoadOrStore(op, true); !repeated {
			count.Add(1)
			cmp.Or(log, slog.Default()).Warn("rows may be missing", "op", op, "reason", warning)
		}
	}
}

func (c *Client) reportEpochWarning(op string, h http.Header) {
	if warning := h.Get("Strandline-Epoch-Warning"); warning != "" {
		c.cfg.OnEpochWarning(op, warning)
	}
}

// pinEpoch adds the epoch that the server assumed to the request, so that it means the same rows
// if it is resumed after a reshard. Of older servers, only an owner reports its epoch.
func (r *reading) pinEpoch(a *answer) {
	epoch := cmp.Or(a.header.Get("Strandline-Assumed-Epoch"), a.header.Get("Strandline-Epoch"))
	if epoch == "" || r.pulls || r.q.query.Has("epoch") {
		return
	}
	if strings.HasPrefix(r.q.path, "/v1/shards/") {
		r.q.query.Set("epoch", epoch)
		return
	}
	for _, name := range []string{"from", "after", "to"} {
		position := r.q.query.Get(name)
		if position != "" && position != FromNow && !strings.Contains(position, ".") {
			r.q.query.Set(name, epoch+"."+position)
		}
	}
}
