package main

import (
	"cmp"
	"errors"
	"maps"
	"strconv"
	"strings"

	"github.com/strandline/strandline/internal/kafka/kafkaclient"
)

// flow is a direction between two cluster aliases.
type flow struct{ source, target string }

func (f flow) String() string { return f.source + "->" + f.target }

// config is what MirrorMaker derives from its properties.
type config struct {
	settings       kafkaclient.Properties
	flow           flow
	topics, groups filter
	// workerGroup is MirrorMaker's own group in the target.
	workerGroup string
	// offsetTopic is in the source, and holds the positions of the opposite direction.
	offsetTopic    string
	offsetReplicas int16
}

func parseConfig(text []byte) (c config, err error) {
	if c.settings, err = kafkaclient.ParseProperties(text); err != nil {
		return c, err
	}
	if c.flow, err = enabledFlow(c.settings); err != nil {
		return c, err
	}
	return configOf(c.settings, c.flow)
}

func configOf(settings kafkaclient.Properties, direction flow) (c config, err error) {
	c.settings, c.flow = settings, direction
	connector := kafkaclient.Properties{
		"topics": ".*", "topics.exclude": `mm2.*\.internal, .*\.replica, __.*`,
		"groups": ".*", "groups.exclude": "console-consumer-.*, connect-.*, __.*",
	}
	maps.Copy(connector, c.settings.Under("", c.flow.String()+"."))
	if c.topics, err = newFilter(connector, "topic"); err != nil {
		return c, err
	}
	if c.groups, err = newFilter(connector, "group"); err != nil {
		return c, err
	}
	c.workerGroup = cmp.Or(c.settings[c.flow.target+".group.id"], c.flow.source+"-mm2")
	storage := c.settings.Under(c.flow.source+".offset.storage.", "offset.storage.") // here MirrorMaker prefers the general setting
	c.offsetTopic = cmp.Or(storage["topic"], "mm2-offsets."+c.flow.target+".internal")
	if kafkaclient.ProviderVariable.MatchString(c.workerGroup + c.offsetTopic) {
		return c, errors.New("group.id or offset.storage.topic uses a config provider; write its value in the file")
	}
	replicas, err := strconv.ParseInt(cmp.Or(storage["replication.factor"], "3"), 10, 16)
	if err != nil {
		return c, errors.New("offset.storage.replication.factor must be a number")
	}
	c.offsetReplicas = int16(replicas)
	return c, nil
}

func enabledFlow(s kafkaclient.Properties) (flow, error) {
	var enabled []flow
	for _, source := range s.List("clusters") {
		for _, target := range s.List("clusters") {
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
