package client

import (
	"bufio"
	"reflect"
	"strings"
	"testing"
)

const plainHead = `{"stream":"a/\u003c","epoch":1,"seq":20,"ts":"2026-01-02T03:04:05.6Z",`

func FuzzPlainRow(f *testing.F) {
	for _, tail := range []string{
		`"payload":""}`, `"payload":"{\"a\":\"é\u2028\n\\\"}","token":"e1.t3.20"}`, `"payload_base64":"/w=="}`,
		`"payload":"\ud83d\ude00"}`, `"payload_base64":"","token":"x"}`, `"txn":"t","payload":"a"}`,
	} {
		f.Add(plainHead + tail)
	}
	f.Fuzz(func(t *testing.T, line string) {
		l := &lines{a: &answer{}, epoch: 1, term: 7}
		compare := func(text string) {
			got, ok := l.plainRow([]byte(text))
			if !ok {
				return
			}
			if want, err := l.decode([]byte(text)); err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("%q: got %+v, want %+v, %v", text, got, want, err)
			}
		}
		compare(line)
		for i := range min(len(line), 200) {
			compare(line[:i])
			for _, insert := range []string{"", `"`, `\`, "\r", "\xff", "0", "9999999999999999999"} {
				compare(line[:i] + insert + line[i:])
				compare(line[:i] + insert + line[i+1:])
			}
		}
	})
}

func TestReadingARowAllocatesOnlyItsPayload(t *testing.T) {
	body := strings.Repeat(plainHead+`"payload":"{\"a\":1}"}`+"\n", 101)
	l := &lines{a: &answer{}, in: bufio.NewReader(strings.NewReader(body))}
	allocations := testing.AllocsPerRun(100, func() {
		if row, err := l.next(); err != nil || row.Stream != "a/<" || string(row.Payload) != `{"a":1}` {
			t.Fatalf("got %+v, %v", row, err)
		}
	})
	if allocations > 1 {
		t.Errorf("%v allocations per row, want 1", allocations)
	}
}
