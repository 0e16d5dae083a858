package main

import (
	"fmt"

	"github.com/strandline/strandline/internal/kafka/kafkaclient"
)

func (c config) connection(cluster string) (kafkaclient.Connection, error) {
	var conn kafkaclient.Connection
	s, err := c.connectionSettings(cluster)
	if err == nil {
		conn, err = kafkaclient.NewConnection(s)
	}
	if err != nil {
		return conn, fmt.Errorf("cluster %s: %w.\nTo connect differently from MirrorMaker, set verifycopy.%[1]s.bootstrap.servers, and all security settings with that prefix", cluster, err)
	}
	return conn, nil
}

func (c config) connectionSettings(cluster string) (kafkaclient.Properties, error) {
	s := c.settings.Under("verifycopy." + cluster + ".")
	if len(s) == 0 {
		s = c.settings.Under("", cluster+".")
		if err := c.refuseClientOverrides(cluster, s); err != nil {
			return nil, err
		}
	}
	for key, value := range s {
		if kafkaclient.ConnectionKey.MatchString(key) && c.settings["config.providers"] != "" && kafkaclient.ProviderVariable.MatchString(value) {
			return nil, fmt.Errorf("%s uses a config provider; write its value in the file", key)
		}
	}
	return s, nil
}

// refuseClientOverrides requires that all of MirrorMaker's clients connect with the common settings.
func (c config) refuseClientOverrides(cluster string, common kafkaclient.Properties) error {
	side := c.flow.String() + ".target."
	if cluster == c.flow.source {
		side = c.flow.String() + ".source."
	}
	for _, scope := range []string{"", cluster + ".", c.flow.String() + ".", side} {
		for _, client := range []string{"admin.", "consumer.", "producer.", "producer.override.", "cluster."} {
			for key, value := range c.settings.Under(scope + client) {
				if kafkaclient.ConnectionKey.MatchString(key) && value != common[key] {
					return fmt.Errorf("%s applies to only some clients; set %s.%s instead", scope+client+key, cluster, key)
				}
			}
		}
	}
	return nil
}
