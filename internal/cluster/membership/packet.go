package membership

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/memberlist"
)

// Message types of memberlist's protocol, which never change.
const (
	pingMessage     = 0
	ackMessage      = 2
	suspectMessage  = 3
	aliveMessage    = 4
	deadMessage     = 5
	compoundMessage = 7
	userMessage     = 8
	checksumMessage = 12
)

// encryptionVersion begins an encrypted packet. A nonce and AES-GCM follow.
const encryptionVersion = 1

// msgpack caches the codecs of types.
var msgpack codec.MsgpackHandle

// packetCodec reads and writes memberlist's UDP packets. It is safe for concurrent use.
type packetCodec struct {
	ring   *memberlist.Keyring // nil: plain text
	cached atomic.Pointer[keyedCipher]
}

type keyedCipher struct {
	key []byte
	cipher.AEAD
}

func (c *packetCodec) cipher(key []byte) (cipher.AEAD, error) {
	if k := c.cached.Load(); k != nil && bytes.Equal(k.key, key) {
		return k, nil
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err == nil {
		c.cached.Store(&keyedCipher{key, aead})
	}
	return aead, err
}

// firstMessage returns a packet's content from its first message's type on. It returns nil if the packet is
// malformed or not encrypted with the primary key.
func (c *packetCodec) firstMessage(b []byte) []byte {
	const checksumBytes, compoundHeaderBytes, lengthBytes = 5, 2, 2
	if c.ring != nil {
		aead, err := c.cipher(c.ring.GetPrimaryKey())
		if err == nil {
			b, err = aead.Open(nil, nil, b[1:], nil)
		}
		if err != nil {
			return nil
		}
	}
	if len(b) > checksumBytes && b[0] == checksumMessage {
		b = b[checksumBytes:]
	}
	if len(b) >= compoundHeaderBytes && b[0] == compoundMessage {
		b = b[min(len(b), compoundHeaderBytes+lengthBytes*int(b[1])):]
	}
	return b
}

// probe has the fields of a ping. The answer has only the first of them.
type probe struct {
	SeqNo uint32
	Node  string
}

// ping asks a member for an answer, which arrives in acks. Memberlist.Ping would need a goroutine for each, and
// would use up the retransmissions of queued gossip on members that are probably dead.
func (t *socketTransport) ping(to netip.AddrPort, name string, seq uint32) error {
	var packet []byte
	if err := codec.NewEncoderBytes(&packet, &msgpack).Encode(probe{seq, name}); err != nil {
		return err
	}
	packet = slices.Insert(packet, 0, pingMessage)
	if c := &t.pacer.packetCodec; c.ring != nil {
		aead, err := c.cipher(c.ring.GetPrimaryKey())
		if err != nil {
			return err
		}
		packet = aead.Seal([]byte{encryptionVersion}, nil, packet, nil)
	}
	_, err := t.udp.WriteTo(packet, net.UDPAddrFromAddrPort(to))
	return err
}

// noteAck looks for an answer to ping in a received packet.
func (t *socketTransport) noteAck(packet []byte) {
	if !t.wantAcks.Load() {
		return
	}
	var ack probe
	b := t.pacer.firstMessage(packet)
	if len(b) == 0 || b[0] != ackMessage || codec.NewDecoderBytes(b[1:], &msgpack).Decode(&ack) != nil || ack.SeqNo < firstPingSeq {
		return
	}
	select {
	case t.acks <- ack.SeqNo:
	default: // as if it were lost
	}
}
