// Package distribute measures how an artifact reaches real agents, beside BitTorrent and Kraken, with and without faults.
package distribute
