package relay

import "time"

const (
	// A request within promptTime of a response seems to have waited for it.
	promptTime = 20 * time.Millisecond
	// lateTime replaces it for a producer at its limit of requests, which may be distant or short of CPU.
	lateTime = 150 * time.Millisecond
	// A producer is blocked once its waits exceed toleratedWaitPercent of its time by blockedExcess.
	toleratedWaitPercent = 40
	blockedExcess        = time.Second
	// maxRequestGap limits what one pause counts for, such as a failover.
	maxRequestGap = 500 * time.Millisecond

	// A producer that spaces UsualInFlight requests by minSpacing can keep sending during a normal
	// trip through the bucket. linger.ms=100 gives that spacing, with room for jitter.
	minSpacing = 75 * time.Millisecond

	// A producer is relayed again once it has not waited for firstHold. That time grows by holdFactor
	// whenever the producer is blocked again within trialTime, up to maxHold.
	firstHold, maxHold = 5 * time.Second, time.Hour
	holdFactor         = 8
	trialTime          = 20 * time.Second
)

// waitDetector finds a producer that waits for a response before it can send. The bucket would
// delay its records twice, and lower its throughput. Only the entry can see that.
type waitDetector struct {
	Pipeline // requests of every kind

	// The fields below belong to the reader of requests.
	requested   time.Time
	requests    int
	waits       int   // requests in a row that waited
	spaced      int   // requests in a row that came at least minSpacing after the previous one
	wasFull     bool  // the previous request made it UsualInFlight or more
	most        int32 // requests that were ever in flight
	excess      time.Duration
	hold        time.Duration
	directUntil time.Time
	relayed     bool // a request has used the bucket since the producer was last blocked
}

// produce follows Request for a Produce request, and reports whether the producer is blocked.
func (d *waitDetector) produce(now time.Time) bool {
	d.most = max(d.most, d.InFlight())
	gap := min(now.Sub(d.requested), maxRequestGap)
	sinceResponse := now.Sub(d.LastResponse())
	d.requested = now
	// A shorter gap is no evidence, because any response within it would be recent.
	waited := gap > promptTime && sinceResponse < min(gap, d.reactionTime())
	d.notePace(gap, waited)
	if waited && !d.keepsUp() {
		d.excess += gap - sinceResponse
	}
	d.excess = min(max(d.excess-gap*toleratedWaitPercent/100, 0), blockedExcess)
	if d.excess == blockedExcess {
		d.block(now)
	}
	d.wasFull = d.InFlight() >= UsualInFlight
	return d.isRetrying() || now.Before(d.directUntil)
}

// reactionTime is how long after a response a request still seems to have waited for it.
func (d *waitDetector) reactionTime() time.Duration {
	filledQuickly := d.wasFull && d.spaced < UsualInFlight && d.most == UsualInFlight
	// Without the detour, a paced producer can also get each response before its next request.
	neverOverlapped := d.relayed && d.most == 1 && d.requests > UsualInFlight
	if filledQuickly || neverOverlapped {
		return lateTime
	}
	return promptTime
}

func (d *waitDetector) notePace(gap time.Duration, waited bool) {
	d.requests++
	d.spaced++
	d.waits++
	if gap < minSpacing {
		d.spaced = 0
	}
	if !waited || d.requests == 1 { // the first request always follows a response
		d.waits = 0
	}
}

// keepsUp recognises a producer that waits only because the bucket or the owner is slow. It had
// filled its pipeline with spaced requests, and it catches up with larger ones. A producer with a
// backlog differs: it follows every response with a request at once.
func (d *waitDetector) keepsUp() bool {
	paced := d.wasFull && d.spaced >= UsualInFlight
	return paced && d.waits < UsualInFlight
}

// isRetrying recognises an idempotent producer that has reconnected. It repeats the requests that
// were in flight one at a time, so its newer records would wait for the sum of their detours.
// One wait is no evidence, because some clients always wait for their first response.
func (d *waitDetector) isRetrying() bool {
	oneAtATime := d.waits > 1 && d.InFlight() == 1
	return oneAtATime && d.requests <= UsualInFlight
}

func (d *waitDetector) block(now time.Time) {
	hold := firstHold
	if d.relayed {
		if now.Sub(d.directUntil) < trialTime {
			hold = min(max(d.hold, firstHold)*holdFactor, maxHold)
		}
		d.hold, d.relayed = hold, false
	}
	if until := now.Add(hold); until.After(d.directUntil) {
		d.directUntil = until
	}
}
