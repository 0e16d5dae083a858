package relay

import "time"

// While a zone's writer is down, its clients connect to entries in other zones. Busy connections never
// close, so those clients would keep paying for the detour. No writer can tell a client's zone, but
// each sees the returning writer arrive. Once that has settled, older connections close once.
const (
	// readyLag is how long after its arrival a writer may still be missing from the load balancer.
	readyLag = time.Minute
	// settleTime exceeds readyLag, so that the next connection stays open. Each path waits up to
	// twice as long, so that clients do not all reconnect together.
	settleTime = 2 * time.Minute
)

// ShouldRehome reports whether the client may have connected while a nearer entry was down, and would
// now reach that entry. The writer that serves the requests decides whether closing is harmless.
func (p *Path) ShouldRehome() bool {
	r := p.router
	if r.opts.Zone == "" || r.opts.LastArrival == nil {
		return false
	}
	arrived := r.opts.LastArrival()
	if arrived.Before(r.started) { // this may be the returning writer, which has seen no earlier owners
		arrived = r.started
	}
	return p.opened.Before(arrived.Add(readyLag)) && time.Since(arrived) >= p.rehomeDelay
}
