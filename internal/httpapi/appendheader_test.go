package httpapi

import (
	"reflect"
	"strings"
	"testing"
)

func FuzzClientAppendHeader(f *testing.F) {
	const line = `{"stream":"a/b","rows":12,"producer":"p-1","sequence":0}`
	for _, line := range []string{line, strings.Replace(line, "}", `,"if_last":"e1.t2.3"}`, 1), `{"stream":"a","rows":1,"if_last":"none"}`} {
		if _, ok := clientAppendHeader([]byte(line)); !ok {
			f.Errorf("%s is not recognised", line)
		}
		f.Add(line)
	}
	for _, edit := range [][2]string{{"12", "012"}, {"12", "0"}, {"12", "+1"}, {"p-1", ""}, {"/", `\/`}, {"/", `","x":"`}, {"a/", "~"}, {"}", "}}"}, {"}", ""}, {"}", `,"if_last":""}`}, {"}", `,"if_last":"1}`}, {"}", ",\"if_last\":\"\xff\"}"}, {"/", "é\ufffd"}, {"/", "\xff"}, {`,"producer":"p-1","sequence":0`, ""}} {
		f.Add(strings.Replace(line, edit[0], edit[1], 1))
	}
	f.Fuzz(func(t *testing.T, line string) {
		got, ok := clientAppendHeader([]byte(line))
		if want, err := decodeAppendHeader([]byte(line)); ok && (err != nil || !reflect.DeepEqual(got, want)) {
			t.Errorf("got %+v, but the JSON decoder returns %+v, %v", got, want, err)
		}
	})
}
