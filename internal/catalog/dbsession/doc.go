// Package dbsession binds work that makes several commits to one database session.
//
// A failover can lose a commit that the work has already seen succeed. Run makes every later
// catalog call of that attempt fail, and starts the work again from what the new server has.
// A session is one run of the database server, so a new or pooled connection does not end it.
//
// The package does not undo anything, and does not detect a restore into a running server.
package dbsession
