# One node of an assent cluster.  assentd does not start before `id`, `cluster` and the files named
# below are there.  /usr/share/doc/assentd/docs/operate/install.md has the steps, `man assentd` all options.
# After a change: systemctl restart assentd, one node after the other.

# 1. This node's id.  Never run two nodes with the same id.
#id: 1
data: /var/lib/assent

# 2. All members, including this node.  The list is the same on every node.
#cluster: 1=a.example:9081,2=b.example:9081,3=c.example:9081

# 3. The host name that clients and peers use.  The certificate must contain it.
#host: a.example

# 4. TLS and authentication.  `assentctl cert init a.example b.example c.example` creates certificates,
#    and `openssl rand -hex 32` a bootstrap token.  Make them readable by the group `assent` (chmod 640).
tls-cert-file: /etc/assent/node.pem
tls-key-file: /etc/assent/node-key.pem
peer-ca-file: /etc/assent/ca.pem
admin-token-file: /etc/assent/admin-token    # remove it once you have created identities

# Listeners for peers, HTTP and the native protocol.
raft-listen: 0.0.0.0:9081
http: [0.0.0.0:8080]
rpc: [0.0.0.0:7080]
