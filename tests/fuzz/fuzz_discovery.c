/* Fuzzer of the URLs of services and brokers, and of etcd's responses: only addresses become instances. */
#include <assert.h>
#include <stdlib.h>

#include "common/codec/broker_url.h"
#include "common/codec/bytes.h"
#include "common/codec/mask.h"
#include "node/executor/discovery/etcd_wire.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_instance(void *data, struct assent_bytes address, bool tls)
{
    (void)data;
    (void)tls;
    assert(service_is_address(address));
}

static void check_key(void *data, struct assent_bytes key)
{
    assert(key.size <= *(size_t *)data);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct assent_bytes input = {data, size};
    struct broker_url broker;
    if (broker_url_parse(input, &broker))
        assert(broker_url_is(input) && strlen(broker.destination) + strlen(broker.routing_key) < size);
    struct broker_properties properties;
    if (broker_url_parse_properties(input, &properties) == NULL)
        assert(strlen(properties.values[BROKER_PROPERTY_TYPE]) <= size);
    struct service_url url;
    if (service_url_parse(input, &url))
        assert(url.name.size > 0 && url.method.base + url.method.size == data + size);
    url = (struct service_url){.kind = SERVICE_GO_ZERO, .name = bytes_of("pay")};
    const bool well_formed = etcd_read_instances(input, &url, check_instance, NULL);
    url.kind = SERVICE_KRATOS;
    const bool again = etcd_read_instances(input, &url, check_instance, NULL);
    const struct assent_bytes token = etcd_read_token(input);
    assert(well_formed == again && token.size <= size);
    (void)etcd_read_keys(input, check_key, &size);
    (void)etcd_read_lease(input);
    void *masked = malloc(size + 1);
    assert(masked != NULL && mask_credentials(input, masked).size <= size);
    free(masked);
    return 0;
}
