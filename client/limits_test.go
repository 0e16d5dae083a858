package client

import (
	"bytes"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/segment"
)

func TestBatchesFitServerLimits(t *testing.T) {
	b, err := new(hosts).client(t, Config{}).NewBatcher(BatcherConfig{Rows: math.MaxInt, Bytes: math.MaxInt})
	if err != nil {
		t.Fatal(err)
	}
	for _, size := range []int{0, 1, 4, 5, 7, 100, 100_000} {
		escaped := bytes.Repeat([]byte{1}, size)
		row := segment.Row{Time: 1, Txn: escaped, Payload: escaped}
		call := b.queue.newCall(t.Context(), "s", []segment.Row{row}, &AppendOptions{})
		l := &lane{limits: b.queue.limits, waiting: slices.Repeat([]*pendingAppend{&call.append}, 300_000)}
		n := len(l.take())
		body, frame := n*len(appendLine(nil, &row, false)), 1024+n*(30+2*size)
		if n == 0 || n > 1<<18 || body > 32<<20 || frame > segment.MaxFrameBytes {
			t.Errorf("fields of %d bytes: %d rows, body of %d bytes, frame of %d", size, n, body, frame)
		}
	}
}

func TestWaitForServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n hosts
		time.AfterFunc(time.Minute, func() { n.set("a", answering(501, nil, `{"code":"read-only"}`)) })
		time.AfterFunc(5*time.Minute, func() { n.set("a", answering(200, nil, `{"epoch":1,"first":1,"last":1}`)) })
		c := n.client(t, Config{Patience: time.Hour, WaitForServer: true})
		if _, err := c.Append(t.Context(), "s", []segment.Row{{}}, AppendOptions{}); err != nil {
			t.Error(err)
		}
	})
}
