package client

import (
	"strings"
)

// pinEpoch adds the epoch that the server assumed to the request, so that it means the same rows
// if it is resumed after a reshard.
func (r *reading) pinEpoch(a *answer) {
	epoch := a.header.Get("Strandline-Assumed-Epoch")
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
