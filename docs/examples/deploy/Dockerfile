# The image of a node, for Compose and Kubernetes. Build it in the project directory.
FROM python:3.13-slim
# A pod uses curl to send the `leave` command.
RUN apt-get update && apt-get install -y --no-install-recommends curl
# The project directory is mounted and not copied, so that the image contains no credentials.
RUN --mount=type=bind,target=/source,rw pip install --no-cache-dir /source
