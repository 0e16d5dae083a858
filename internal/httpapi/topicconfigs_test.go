package httpapi

import (
	"maps"
	"testing"
)

func FuzzTopicConfigs(f *testing.F) {
	for _, text := range []string{"a=1,b=0:1,1:1,c=", "a", "a=1,a=2", "=,,"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		parsed, again := map[string]string{}, map[string]string{}
		if AddConfigs(parsed, text) != nil {
			return
		}
		for name, value := range parsed {
			if AddConfigs(again, name+"="+value) != nil || AddConfigs(again, name+"=other") == nil {
				t.Fatalf("%q must be accepted exactly once", name)
			}
		}
		if !maps.Equal(parsed, again) {
			t.Fatalf("%v became %v", parsed, again)
		}
	})
}
