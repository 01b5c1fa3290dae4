// Package membership is gossip: who is there, at which address, in which role. A region's
// servers, caches and workers have one pool; its machines have one for each cell. It stands on hashicorp/serf (SWIM: Das, Gupta and Motivala, 2002, with
// the Lifeguard extensions) and speaks starling.Node.
//
// Gossip is a hint about liveness and addresses, never an authority: its secret is
// one key shared by the pool. What a peer may do is decided by its certificate.
//
// Each member announces itself in Serf tags of 512 bytes at most, encoded:
//
//	c  cluster                 z  zone
//	g  region                  k  rack
//	r  roles, a letter each    q  QUIC address
//	h  HTTP address            l  cell, in its pool
//	.x free tag x
//	_x reserved tag x, see Pool.SetTag
//
// The parts: pool.go (the pool, its members and their changes), join.go and peers.go (how a pool
// finds together, and again after restarts), profile.go (Serf's timings), conflict.go (two members of
// one name), transport.go (the sockets), pace.go (floods of gossip on busy hosts),
// table.go and watch.go (a cell's members), verify.go and packet.go (pings that confirm failures), exchange.go (whole lists),
// admission.go (who may join), keyring.go and rotation.go (an operator's steps), tags.go, and news.go (how new a cell's goals are).
//
// Long-lived goroutines, which Close ends: watch drains Serf's events, keepJoined joins and rejoins,
// keepPeers keeps the file of members to come back to; in cells keepAnnouncing repeats the news,
// keepInSync exchanges lists, and watchDouble looks for another member of this name.
package membership
