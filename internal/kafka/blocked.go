package kafka

import (
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/kafka/relay"
)

// backlog detects a producer that has more records than its requests in flight can carry. Such a
// client follows each response with another full batch. One that keeps up soon sends a small one.
type backlog struct {
	relay.Pipeline // Produce requests

	// The fields below belong to the reader.
	fullBytes int // the largest recent batch
	score     int
	most      int32  // requests that were ever in flight
	client    string // names the producer while it is blocked
}

const (
	// Clients allow batches of 16 KiB or more.
	minFullBytes = 8 << 10
	// promptTime covers a round trip within a region, and the client's work.
	promptTime = 50 * time.Millisecond
	// blockedScore requests in a row make a producer blocked.
	blockedScore = 8
)

// arrive counts a request, and reports whether it seems to have waited for a response. more is topic.Batch.More.
func (b *backlog) arrive(now time.Time) (prompt, more bool) {
	n := b.Request()
	b.most = max(b.most, n)
	prompt = n <= relay.UsualInFlight && now.Sub(b.LastResponse()) < promptTime
	return prompt, b.client != "" && n < b.most && b.most <= relay.UsualInFlight
}

// judge takes the uncompressed size of a request's largest batch.
func (b *backlog) judge(prompt bool, bytes int, clientID, host string) {
	if prompt && bytes >= max(minFullBytes, b.fullBytes/2) {
		b.score = min(b.score+1, 2*blockedScore)
	} else {
		b.score = max(b.score-blockedScore/2, 0)
	}
	b.fullBytes = max(bytes, b.fullBytes-b.fullBytes/64)
	if b.score < blockedScore {
		b.client = ""
	} else if b.client == "" {
		b.client = fmt.Sprintf("%.100q at %s", clientID, host)
	}
}
