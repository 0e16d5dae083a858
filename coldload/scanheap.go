package coldload

import "github.com/strandline/strandline/segment"

// cursors is a heap with the lowest cursor.at on top. A merge reorders it for every frame, so it has
// a copy of each position and does not use container/heap.
type cursors []queuedCursor

type queuedCursor struct {
	at     segment.Seq
	cursor *cursor
}

// lowest is the top cursor's position, or noSeq.
func (h cursors) lowest() segment.Seq {
	if len(h) == 0 {
		return noSeq
	}
	return h[0].at
}

func (h cursors) top() *cursor { return h[0].cursor }

func (h *cursors) push(c *cursor) {
	q := append(*h, queuedCursor{})
	i := len(q) - 1
	for ; i > 0 && c.at < q[(i-1)/2].at; i = (i - 1) / 2 {
		q[i] = q[(i-1)/2]
	}
	q[i], *h = queuedCursor{c.at, c}, q
}

func (h *cursors) pop() *cursor {
	q, last := *h, len(*h)-1
	top, moved := q.top(), q[last]
	q[last], *h = queuedCursor{}, q[:last]
	if last > 0 {
		h.replaceTop(moved)
	}
	return top
}

// topAdvanced restores the order after the top cursor has moved.
func (h cursors) topAdvanced() { h.replaceTop(queuedCursor{h.top().at, h.top()}) }

func (h cursors) replaceTop(c queuedCursor) {
	i := 0
	for child := 1; child < len(h); child = 2*i + 1 {
		if child+1 < len(h) && h[child+1].at < h[child].at {
			child++
		}
		if c.at <= h[child].at {
			break
		}
		h[i], i = h[child], child
	}
	h[i] = c
}

// removeIf removes the cursors for which f returns true.
func (h *cursors) removeIf(f func(*cursor) bool) {
	all := *h
	*h = all[:0]
	for _, q := range all {
		if !f(q.cursor) {
			h.push(q.cursor)
		}
	}
	clear(all[len(*h):])
}
