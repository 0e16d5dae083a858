package main

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/strandline/strandline/internal/kafka/kafkaclient"
)

// filter selects topics or groups as MirrorMaker's default filters do.
type filter struct{ include, exclude *regexp.Regexp }

// internalTopic matches what MirrorMaker never copies, whatever its filter.
var internalTopic = regexp.MustCompile(`^__|^\.|^mm2.*\.internal$|\.checkpoints\.internal$`)

// newFilter takes the kind "topic" or "group".
func newFilter(s kafkaclient.Properties, kind string) (f filter, err error) {
	if class := s[kind+".filter.class"]; class != "" && !strings.HasPrefix(class, "org.apache.kafka.connect.mirror.Default") {
		return f, fmt.Errorf("%s.filter.class is not supported; use %[1]ss and %[1]ss.exclude", kind)
	}
	if f.include, err = compilePatterns(s, kind+"s"); err != nil {
		return f, err
	}
	f.exclude, err = compilePatterns(s, kind+"s.exclude")
	return f, err
}

// javaOnlyClass matches unions and intersections of character classes, which Go would accept with another meaning.
var javaOnlyClass = regexp.MustCompile(`\[[^\]]*(\[|&&)`)

func compilePatterns(s kafkaclient.Properties, key string) (*regexp.Regexp, error) {
	pattern, err := regexp.Compile("^(?:" + strings.Join(s.List(key), "|") + ")$")
	if err != nil || javaOnlyClass.MatchString(s[key]) || kafkaclient.ProviderVariable.MatchString(s[key]) {
		return nil, fmt.Errorf("%s has an invalid or unsupported pattern; write it without lookaround, backreferences, nested classes or config providers", key)
	}
	return pattern, nil
}

func (f filter) matches(name string) bool {
	return f.include.MatchString(name) && !f.exclude.MatchString(name)
}

func (c config) copies(topic string) bool {
	return c.topics.matches(topic) && !internalTopic.MatchString(topic)
}
