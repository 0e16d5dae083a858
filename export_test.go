package strandline

import (
	"net/http"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/httpapi"
)

// CommandClient returns a client of db that reads Kafka's attributes, as the command line does.
func CommandClient(db *DB) (*client.Client, error) {
	routes := httpapi.Handler(httpapi.Deps{Broker: db.broker})
	return client.New(client.Config{
		URL: "http://" + embeddedHost, HTTP: &http.Client{Transport: transport{db, routes}}, PartitionTxn: httpapi.ExplicitTxn,
	})
}
