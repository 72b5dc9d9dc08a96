import pytest
from launcher import dev_cluster
from roomkeeper import Client

API_KEY = "0123456789abcdef" * 4


@pytest.mark.slow
def test_centrifugos_api_client_publishes_and_reads_history() -> None:
    # Imported here, so that `make verify` does not wait for it.
    import cent

    with dev_cluster(3, {"centrifuge.enabled": "true", "centrifuge.api_key": API_KEY}) as cluster:
        apis = [cent.Client(f"{url}/api", api_key=API_KEY, request_timeout=60) for url in cluster.urls]
        with Client(cluster.urls, timeout=120) as native:
            native.rooms()
            for number in (1, 2, 3):
                results = [api.publish(channel="news", data={"number": number}, idempotency_key=f"key-{number}") for api in apis]
                assert [result.offset for result in results] == [number] * 3
            life = native.room("news")["life"]

        since = cent.StreamPosition(offset=1, epoch=life)
        for api in apis:
            history = api.history(channel="news", limit=10, since=since)
            assert (history.offset, history.epoch) == (3, life)
            assert [(each.offset, each.data) for each in history.publications] == [(2, {"number": 2}), (3, {"number": 3})]
        with pytest.raises(cent.UnauthorizedError):
            cent.Client(f"{cluster.urls[0]}/api", api_key="wrong", request_timeout=60).publish(channel="news", data={})
