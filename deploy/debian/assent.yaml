# One node of an assent cluster.  assentd does not start before `id`, `cluster` and the files named
# below are there.  /usr/share/doc/assentd/docs/how-to/install.md has the steps, `man assentd` all options.
# After a change: systemctl restart assentd, one node after the other.

# 1. Which node this is.  A number belongs to one data directory for ever.
#id: 1
data: /var/lib/assent

# 2. The same list on every node, this one included.
#cluster: 1=a.example:9081,2=b.example:9081,3=c.example:9081

# 3. By which name clients and the other nodes reach this machine.  Its certificate holds that name.
#host: a.example

# 4. Who is let in.  `assentctl cert init a.example b.example c.example` makes the certificates, and
#    `openssl rand -hex 32` a first token.  Let the group `assent` read them (chmod 640).
tls-cert-file: /etc/assent/node.pem
tls-key-file: /etc/assent/node-key.pem
peer-ca-file: /etc/assent/ca.pem
admin-token-file: /etc/assent/admin-token    # until the first identities are made, then remove it

# Where the node listens: for nodes, HTTP, and the native protocol.
raft-listen: 0.0.0.0:9081
http: [0.0.0.0:8080]
rpc: [0.0.0.0:7080]
