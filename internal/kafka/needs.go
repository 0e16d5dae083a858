package kafka

import "github.com/strandline/strandline/internal/kafka/stored/acl"

// right is an operation on the resources of one type that a request names.
type right struct {
	operation acl.Operation
	on        acl.ResourceType
}

// requirement declares what a principal needs for the usual form of a request. The services enforce
// it, and TestEveryRequestNeedsWhatItDeclares compares the two.
type requirement struct {
	rights []right // in the order of their checks
	// filters means that the response omits what the principal lacks the rights for, without an error.
	filters bool
	// public means that the request needs no right.
	public bool
}

func topicRight(op acl.Operation) right       { return right{op, acl.Topic} }
func groupRight(op acl.Operation) right       { return right{op, acl.Group} }
func clusterRight(op acl.Operation) right     { return right{op, acl.Cluster} }
func transactionRight(op acl.Operation) right { return right{op, acl.TransactionalID} }

func (a api) needs(rights ...right) api {
	a.requires = requirement{rights: rights}
	return a
}

func (a api) filtersBy(r right) api {
	a.requires = requirement{rights: []right{r}, filters: true}
	return a
}

func (a api) public() api {
	a.requires = requirement{public: true}
	return a
}
