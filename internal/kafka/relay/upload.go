package relay

import (
	"bytes"
	"context"
	"crypto/rand"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/relayobject"
	"github.com/strandline/strandline/objstore"
)

const (
	uploadTimeout = time.Second
	uploadPause   = 2 * time.Second
)

// relayObject collects the messages of one upload.
type relayObject struct {
	byPeer  map[string]map[*sender][]*message
	bytes   int // after encryption; they are reserved
	decided chan struct{}
}

func (o *relayObject) add(from *sender, m *message) {
	peer := from.peer.Address
	if o.byPeer[peer] == nil {
		o.byPeer[peer] = map[*sender][]*message{}
	}
	o.byPeer[peer][from] = append(o.byPeer[peer][from], m)
	o.bytes += sealedBytes(m.length)
	m.decided = o.decided
	m.reason = directLowTraffic // applies if the message gets no pointer
}

// decide uploads an object if that costs less than sending its messages directly.
func (u *uploader) decide(o *relayObject) {
	defer close(o.decided)
	defer u.links.memory.release(o.bytes)
	saved := o.dropSmallSections()
	if saved < putPrice+len(o.byPeer)*getPrice {
		return
	}
	messages := o.layOut(relayobject.NewID())
	if err := u.upload(messages); err != nil {
		u.fail(messages, err)
		return
	}
	u.account(saved - putPrice) // receipts report the GETs
}

// dropSmallSections leaves the receivers whose messages pay for a GET, and returns what those save.
func (o *relayObject) dropSmallSections() (total int) {
	for peer, runs := range o.byPeer {
		saved := 0
		for _, run := range runs {
			for _, m := range run {
				saved += saving(m.length)
			}
		}
		if saved < getPrice {
			delete(o.byPeer, peer)
			continue
		}
		total += saved
	}
	return total
}

// layOut gives each message its pointer, and returns them in the object's order.
func (o *relayObject) layOut(id relayobject.ID) (messages []*message) {
	offset := 0
	for _, runs := range o.byPeer {
		first, start := len(messages), offset
		for _, run := range runs {
			for _, m := range run {
				m.pointer = &pointer{offset: offset, length: m.length}
				_, _ = rand.Read(m.pointer.secret[:]) // never fails
				offset += sealedBytes(m.length)
			}
			for _, m := range run {
				m.pointer.runEnd = offset
			}
			messages = append(messages, run...)
		}
		for _, m := range messages[first:] {
			m.pointer.section = section{id, start, offset}
		}
	}
	return messages
}

// upload makes one attempt, since sending directly is faster than another.
func (u *uploader) upload(messages []*message) error {
	last := messages[len(messages)-1].pointer
	object := make([]byte, last.end)
	for _, m := range messages {
		if err := m.pointer.seal(object, m.parts); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), uploadTimeout)
	defer cancel()
	u.links.counts.uploads.Add(1)
	_, err := u.links.opts.Bucket.Put(ctx, last.object.Key(), bytes.NewReader(object), int64(len(object)), objstore.PutOptions{IfNoneMatch: true})
	return err
}

func (u *uploader) fail(messages []*message, err error) {
	for _, m := range messages {
		m.pointer, m.reason = nil, directUploadFailed
	}
	u.links.counts.failedUploads.Add(1)
	u.mu.Lock()
	defer u.mu.Unlock()
	u.ledger.add(time.Now(), -putPrice)
	if u.paused.begin(time.Now(), uploadPause) {
		u.links.opts.Logger.Warn("cannot upload a relay object within a second, so Kafka messages cross zones directly; check the bucket and its permissions for relay/",
			"pause", u.paused.length, "error", err)
	}
}
