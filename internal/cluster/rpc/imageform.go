package rpc

// ImageForm says how a worker stores an image. A leader of 0.7.0 sends the zero value, and a worker of 0.7.0 ignores it.
type ImageForm struct {
	Split    bool   `json:"split,omitempty"`    // see oci.Source.ImportSplit
	Obstacle string `json:"obstacle,omitempty"` // why the image is not split, for the log
}

// SplitImagesRequest asks whether all nodes of a region read split images.
type SplitImagesRequest struct {
	Adopt bool `json:"adopt,omitempty"` // if they do, the region is to record that
}

// SplitImagesResponse answers a SplitImagesRequest.
type SplitImagesResponse struct {
	Obstacle string `json:"obstacle,omitempty"` // empty if all nodes read split images
	Adopted  bool   `json:"adopted,omitempty"`
}
