package relay

import (
	"maps"
	"net"
	"sync"
	"time"
)

const (
	// Messages from minMessageBytes to maxMessageBytes can go through the bucket.
	minMessageBytes, maxMessageBytes = 1 << 10, 16 << 20
	// An object with windowBytes is uploaded before its window ends.
	windowBytes = 4 << 20
	// recentWindows is the period whose traffic decides whether a window is worth waiting for.
	recentWindows = 8
)

// message is a Kafka frame that waits to be sent.
type message struct {
	parts  net.Buffers
	length int
	held   int // memory that is released once it is sent

	// The uploader sets the pointer or the reason before it closes decided.
	decided <-chan struct{}
	pointer *pointer
	reason  directReason
}

// window is the time during which messages wait for others.
type window struct {
	due      chan struct{} // closed when the time is over
	expected int           // Fetch responses that are read only then, and one for the timer
}

// uploader puts the messages of all of a writer's connections into shared objects.
type uploader struct {
	links *Links

	mu      sync.Mutex
	window  *window      // nil while nothing waits
	object  *relayObject // nil while it would be empty
	offered movingSum
	ledger  ledger
	paused  suspension
	// declined has the time until which each peer wants no pointers, by address. It informs the
	// connections that have had no receipt since.
	declined map[string]time.Time
}

// offer counts a message that could go through the bucket, and returns why it should not.
func (u *uploader) offer(length int) directReason {
	u.mu.Lock()
	defer u.mu.Unlock()
	now := time.Now()
	u.offered.add(now, recentWindows*u.links.opts.Window, saving(length))
	switch {
	case now.Before(u.paused.until):
		return directUploadFailed
	case u.ledger.inDebt(now):
		return directDebt
	case !u.busy() && saving(length) < breakEven:
		return directLowTraffic
	}
	return notDirect
}

// busy reports whether an average window pays for its object. It needs u.mu.
func (u *uploader) busy() bool { return u.perWindow() >= breakEven }

func (u *uploader) perWindow() float64 {
	return u.offered.value(time.Now(), recentWindows*u.links.opts.Window) / recentWindows
}

// wouldPay reports whether an average window would pay for its object with this much more traffic.
func (u *uploader) wouldPay(bytesPerSecond int64) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.perWindow()+float64(bytesPerSecond)*u.links.opts.Window.Seconds() >= breakEven
}

func (u *uploader) account(bytes int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.ledger.add(time.Now(), bytes)
}

func (u *uploader) applyReceipt(from Peer, r receipt) {
	u.mu.Lock()
	defer u.mu.Unlock()
	now := time.Now()
	u.ledger.add(now, -r.gets*getPrice)
	u.declined[from.Address] = now.Add(r.decline)
	maps.DeleteFunc(u.declined, func(_ string, until time.Time) bool { return !until.After(now) })
}

func (u *uploader) isDeclinedBy(p Peer) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return time.Now().Before(u.declined[p.Address])
}

// add puts a message into the open window, unless there is no memory for its part of the object.
func (u *uploader) add(from *sender, m *message) bool {
	if !u.links.memory.reserve(sealedBytes(m.length)) {
		return false
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.object == nil {
		u.object = &relayObject{byPeer: map[string]map[*sender][]*message{}, decided: make(chan struct{})}
	}
	u.object.add(from, m)
	if u.object.bytes >= windowBytes || !u.busy() {
		u.finishObject()
	} else {
		u.openWindow()
	}
	return true
}

// expect keeps a place for a Fetch response. It returns nil if messages do not wait now.
func (u *uploader) expect() *window {
	u.mu.Lock()
	defer u.mu.Unlock()
	if now := time.Now(); !u.busy() || now.Before(u.paused.until) || u.ledger.inDebt(now) {
		return nil
	}
	u.openWindow()
	u.window.expected++
	return u.window
}

func (u *uploader) arrived(w *window) {
	u.mu.Lock()
	defer u.mu.Unlock()
	w.expected--
	if w.expected == 0 {
		u.closeWindow(w)
	}
}

// openWindow needs u.mu, as do closeWindow and finishObject.
func (u *uploader) openWindow() {
	if u.window != nil {
		return
	}
	w := &window{due: make(chan struct{}), expected: 1}
	length := u.links.opts.Window
	u.window = w
	time.AfterFunc(length, func() {
		close(w.due)
		u.arrived(w)
	})
	time.AfterFunc(length+length/4, func() { // a slow read must not delay the others
		u.mu.Lock()
		defer u.mu.Unlock()
		u.closeWindow(w)
	})
}

func (u *uploader) closeWindow(w *window) {
	if u.window == w {
		u.window = nil
		u.finishObject()
	}
}

func (u *uploader) finishObject() {
	if u.object != nil {
		go u.decide(u.object) // its senders wait for it
		u.object = nil
	}
}
