package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"strconv"
	"strings"

	"github.com/magiconair/properties"
)

// settings are Java properties. Errors name their keys and not their values, which can be secret.
type settings map[string]string

func parseSettings(text []byte) (settings, error) {
	loader := properties.Loader{Encoding: properties.ISO_8859_1, DisableExpansion: true}
	// The library does not continue a line across CRLF.
	loaded, err := loader.LoadBytes(bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")))
	if err != nil {
		line := regexp.MustCompile(`\d+`).FindString(err.Error()) // the rest can quote the file
		return nil, fmt.Errorf("invalid syntax near line %s; check its backslashes", line)
	}
	s := loaded.Map()
	for key, value := range s {
		s[key] = strings.TrimSpace(value)
	}
	return s, nil
}

// under returns the settings with these prefixes, which it removes. Later prefixes override earlier ones.
func (s settings) under(prefixes ...string) settings {
	found := settings{}
	for _, prefix := range prefixes {
		for key, value := range s {
			if name, ok := strings.CutPrefix(key, prefix); ok {
				found[name] = value
			}
		}
	}
	return found
}

func (s settings) list(key string) (items []string) {
	for item := range strings.SplitSeq(s[key], ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

// providerVariable matches a reference to one of Kafka's config providers.
var providerVariable = regexp.MustCompile(`\$\{[^}]*:[^}]*\}`)

// flow is a direction between two cluster aliases.
type flow struct{ source, target string }

func (f flow) String() string { return f.source + "->" + f.target }

// config is what MirrorMaker derives from its properties.
type config struct {
	settings       settings
	flow           flow
	topics, groups filter
	// workerGroup is MirrorMaker's own group in the target.
	workerGroup string
	// offsetTopic is in the source, and holds the positions of the opposite direction.
	offsetTopic    string
	offsetReplicas int16
}

func parseConfig(text []byte) (c config, err error) {
	if c.settings, err = parseSettings(text); err != nil {
		return c, err
	}
	if c.flow, err = enabledFlow(c.settings); err != nil {
		return c, err
	}
	connector := settings{
		"topics": ".*", "topics.exclude": `mm2.*\.internal, .*\.replica, __.*`,
		"groups": ".*", "groups.exclude": "console-consumer-.*, connect-.*, __.*",
	}
	maps.Copy(connector, c.settings.under("", c.flow.String()+"."))
	if c.topics, err = newFilter(connector, "topic"); err != nil {
		return c, err
	}
	if c.groups, err = newFilter(connector, "group"); err != nil {
		return c, err
	}
	c.workerGroup = cmp.Or(c.settings[c.flow.target+".group.id"], c.flow.source+"-mm2")
	storage := c.settings.under(c.flow.source+".offset.storage.", "offset.storage.") // here MirrorMaker prefers the general setting
	c.offsetTopic = cmp.Or(storage["topic"], "mm2-offsets."+c.flow.target+".internal")
	if providerVariable.MatchString(c.workerGroup + c.offsetTopic) {
		return c, errors.New("group.id or offset.storage.topic uses a config provider; write its value in the file")
	}
	replicas, err := strconv.ParseInt(cmp.Or(storage["replication.factor"], "3"), 10, 16)
	if err != nil {
		return c, errors.New("offset.storage.replication.factor must be a number")
	}
	c.offsetReplicas = int16(replicas)
	return c, nil
}

func enabledFlow(s settings) (flow, error) {
	var enabled []flow
	for _, source := range s.list("clusters") {
		for _, target := range s.list("clusters") {
			if f := (flow{source, target}); source != target && strings.EqualFold(s[f.String()+".enabled"], "true") {
				enabled = append(enabled, f)
			}
		}
	}
	if len(enabled) != 1 {
		return flow{}, problemf("%d directions between its 'clusters' are enabled; enable exactly one, because two would copy records in a loop", len(enabled))
	}
	return enabled[0], nil
}
