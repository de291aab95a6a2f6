# SPDX-License-Identifier: Apache-2.0
"""An application's pod, and what each way of adding the sidecar must do to it."""

from pod_runner import daemon_of


def names(entries):
    return [entry["name"] for entry in entries]


def application():
    """A pod template that Pod Security admits. It has a proxy, and settings that resemble Holdfast's."""
    def container(name, **fields):
        context = {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}
        return {"name": name, "image": name, "securityContext": context, **fields}

    return {"metadata": {"labels": {"holdfast": "sidecar"}}, "spec": {
        "securityContext": {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}, "supplementalGroups": [174200]},
        "initContainers": [container("setup"), container("proxy", restartPolicy="Always"), container("migrate")],
        "containers": [container("app", env=[{"name": "HOLDFAST_ADDRESS_OLD", "value": "x"}],
                                 volumeMounts=[{"name": "cache", "mountPath": "/run/holdfast-cache"}]),
                       container("worker")],
        "volumes": [{"name": "cache", "emptyDir": {}}]}}


def check_client(pod, *clients):
    """Exactly these containers have the daemon's address and the volume of its socket, and they may open the socket."""
    daemon, spec = daemon_of(pod), pod["spec"]
    (address,) = (one["value"] for one in daemon["env"] if one["name"] == "HOLDFAST_LISTEN")
    (socket,) = (one for one in daemon["volumeMounts"] if address.startswith(f"unix://{one['mountPath']}/"))
    assert not socket.get("readOnly")
    assert daemon["securityContext"]["runAsGroup"] in spec["securityContext"]["supplementalGroups"]
    assert set(clients) <= set(names(spec["initContainers"] + spec["containers"]))
    for container in spec["initContainers"] + spec["containers"]:
        if container is not daemon:
            addresses = [one["value"] for one in container.get("env", []) if one["name"] == "HOLDFAST_ADDRESS"]
            volumes = names(one for one in container.get("volumeMounts", []) if one["mountPath"] == socket["mountPath"])
            assert (addresses, volumes) == (([address], [socket["name"]]) if container["name"] in clients else ([], []))
